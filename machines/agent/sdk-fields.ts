/**
 * Says what an agent does with each field of a tool, and of the result of `prepareStep`. When the SDK gains a field,
 * the compiler requires an entry here, so that no field is ignored unnoticed. settings.ts does the same for the
 * settings of an agent.
 */
import type { PrepareStepResult, Tool, ToolSet } from 'ai'
import type { Logger } from '#actors/model/logger.ts'

/**
 * An `sdk` field takes effect within the SDK's model call, and the agent applies an `own` field itself. A field that
 * is `ignored` is named in a warning, which ends with this text.
 */
type Use = 'sdk' | 'own' | { readonly ignored: string }

const TOOL_FIELDS: Readonly<Record<keyof Tool, Use>> = {
  type: 'sdk',
  id: 'sdk',
  args: 'sdk',
  title: 'sdk',
  description: 'sdk',
  strict: 'sdk',
  inputSchema: 'sdk',
  inputExamples: 'sdk',
  metadata: 'sdk',
  providerOptions: 'sdk',
  isProviderExecuted: 'sdk',
  needsApproval: 'sdk',
  onInputStart: 'sdk',
  onInputDelta: 'sdk',
  onInputAvailable: 'sdk',
  execute: 'own',
  contextSchema: 'own',
  outputSchema: 'own',
  toModelOutput: 'own',
  deferLoading: 'own',
  supportsDeferredResults: 'own',
  replay: 'own',
}

const STEP_FIELDS: Readonly<Record<keyof NonNullable<PrepareStepResult<ToolSet>>, Use>> = {
  toolChoice: 'sdk',
  toolOrder: 'sdk',
  providerOptions: 'sdk',
  maxOutputTokens: 'sdk',
  temperature: 'sdk',
  topP: 'sdk',
  topK: 'sdk',
  presencePenalty: 'sdk',
  frequencyPenalty: 'sdk',
  stopSequences: 'sdk',
  seed: 'sdk',
  reasoning: 'sdk',
  model: 'own',
  activeTools: 'own',
  instructions: 'own',
  system: 'own',
  messages: 'own',
  runtimeContext: 'own',
  toolsContext: 'own',
  experimental_sandbox: {
    ignored:
      'a sandbox cannot be stored, and a tool may run in another process. Let the tool get its sandbox from toolScope(options).services',
  },
}

/** The warnings that have been logged for each definition of an agent. */
const warned = new WeakMap<object, Set<string>>()

/** Warns of the fields that an agent cannot honor, once for each definition and field. */
export class IgnoredFields {
  readonly #warned: Set<string>
  readonly #log: Logger

  /** @param definition an object that is the same for all calls of the agent's definition */
  constructor(definition: object, log: Logger) {
    this.#warned = warned.getOrInsert(definition, new Set())
    this.#log = log
  }

  warnOfTools(tools: ToolSet): void {
    for (const [name, tool] of Object.entries(tools)) {
      this.#warnOfFields(`the tool '${name}'`, tool, TOOL_FIELDS)
      // The SDK's loop acts on this provider option itself, by going on while the tool runs.
      if (tool.providerOptions?.anthropic?.async === true)
        this.#warnOnce(
          `providerOptions.anthropic.async of the tool '${name}' is not supported: an agent waits for all tool calls before its next model call. Remove that option and Anthropic's wait tool`,
        )
    }
  }

  warnOfStep(result: PrepareStepResult<ToolSet>): void {
    this.#warnOfFields("prepareStep's result", result ?? {}, STEP_FIELDS)
  }

  #warnOfFields(owner: string, fields: object, uses: Readonly<Record<string, Use>>): void {
    for (const [name, use] of Object.entries(uses))
      if (typeof use === 'object' && Reflect.get(fields, name) !== undefined)
        this.#warnOnce(`${name} of ${owner} is not supported: ${use.ignored}`)
  }

  #warnOnce(message: string): void {
    if (this.#warned.has(message)) return
    this.#warned.add(message)
    this.#log.warn({}, message)
  }
}
