/**
 * The settings of one answer: those of the agent, as `prepareCall` changes them. Models and functions cannot be stored, so the
 * result is kept in memory, and `prepareCall` runs again in a process that does not have it.
 *
 * `prepareCall` cannot raise a `maxRetries` that the agent's settings have.
 */
import { asSchema, InvalidArgumentError, type ModelMessage } from 'ai'
import { encode } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import type { ActivityCall } from '#actors/model/logic.ts'
import { isWorkflowState, readWorkflowState } from '../workflow/stored-workflow.ts'
import { callerOf } from './call-ids.ts'
import type { History } from './history.ts'
import { toolPart } from './messages.ts'
import { callSettings, refusalOf, type Settings } from './settings.ts'
import { type AgentData, actorOf } from './state.ts'
import { DEFAULT_STOP } from './stop-conditions.ts'
import type { AgentScope } from './types.ts'

/**
 * The maximum number of cached answers. An answer that waits for a person, or that has ended without a model's result,
 * such as by a timeout, stays until newer ones push it out.
 */
const CACHED_MAX = 1_000

export interface PreparedCall {
  readonly settings: Settings
  /** The messages that `prepareCall` has put in place of the history. They are stored with the first step. */
  readonly messages?: ModelMessage[]
}

/**
 * An entry may outlast the erasure of its actor, so it has no messages. It has no id from the state either, because a
 * decoded string can be a slice that keeps the texts around it in memory.
 */
interface Cached {
  readonly settings: Settings
  readonly replacesMessages: boolean
  /** The digest of the answer's id and its own call options. */
  readonly answerHash: string
}

/** In place of call options that the calling agent had, but no longer stores. */
const LOST = Symbol('lost')

/** The current answer of each actor, for each definition. */
const caches = new WeakMap<Settings, Map<string, Cached>>()

/** What user code is told about the actor and the message that it answers. */
export function scopeOf({ actor, services, log }: ActivityCall, { metadata }: History): AgentScope {
  return { actor, services, log, metadata }
}

/**
 * Returns the settings of the present answer, and converts the history with that answer's tools. Call this before the
 * activity's first `await`.
 */
export async function prepareCall(
  given: Settings,
  call: ActivityCall,
  history: History,
): Promise<PreparedCall> {
  if (given.prepareCall === undefined) {
    await history.convert(given.tools)
    return { settings: given }
  }
  const cache = caches.getOrInsert(given, new Map())
  const { id: answerId, steps, repeat } = history.answer
  const actor = actorOf(call)
  let cached = cache.get(actor)
  const lacksMessages = steps.length === 0 && cached?.replacesMessages === true
  // The first attempt of an answer's first model call runs `prepareCall` even if the cache has this answer's id.
  const isFirstCall = steps.length === 0 && call.attempt === 1 && repeat === undefined
  // A failed answer keeps its id when it is resumed, but the message that resumes it may bring other options.
  const answerHash = digest([answerId, encode(history.answer.options)])
  const isMiss = cached?.answerHash !== answerHash || lacksMessages || isFirstCall
  let prepared: PreparedCall | undefined
  if (cached === undefined || isMiss) {
    const { options = inheritedOptions(call) } = history.answer
    await history.convert(given.tools)
    prepared = await run(given, call, history, options)
    const replacesMessages = prepared.messages !== undefined
    cached = { settings: prepared.settings, replacesMessages, answerHash }
  }
  const { settings } = cached
  // Move the entry to the end of the map, so that the least recently used entry is the first.
  cache.delete(actor)
  cache.set(actor, cached)
  if (cache.size > CACHED_MAX) cache.delete(cache.keys().next().value!)
  // After a miss the history is already converted with the agent's own tools, which is enough unless `prepareCall` has
  // changed them.
  if (!isMiss || settings.tools !== given.tools) await history.convert({ ...given.tools, ...settings.tools })
  return steps.length === 0 && prepared !== undefined ? prepared : { settings }
}

/** Frees the memory of an answer that has ended. */
export function forgetCall(given: Settings, call: ActivityCall): void {
  caches.get(given)?.delete(actorOf(call))
}

/** The call options of the nearest calling agent that has some. They are read from its state, since a workflow in between knows none. */
function inheritedOptions(call: ActivityCall, actor = actorOf(call)): unknown {
  const caller = callerOf(actor)
  const state = caller && call.storedState?.(caller.agent)
  if (!caller || !state || !isWorkflowState(state)) return undefined
  const {
    messages = [],
    answer,
    lastAnswer,
  }: Partial<AgentData> = Object(readWorkflowState(state).data.context)
  // Find the answer that made this tool call. It need not be the present one: the cleanup of a stopped workflow may
  // outlast its answer, and the next answer may be for another user. If that answer is no longer stored, and the agent
  // uses call options, they are `LOST`.
  const id = messages.findLast(message => toolPart(message.parts, caller.toolCallId))?.id
  const known = [answer, lastAnswer].filter(candidate => candidate !== undefined)
  const calling = known.find(candidate => candidate.id === id)
  if (calling === undefined && known.some(candidate => candidate.options !== undefined)) return LOST
  return calling?.options === undefined ? inheritedOptions(call, caller.agent) : calling.options
}

/**
 * Parses the call options with `callOptionsSchema`. A sub-agent whose schema refuses its caller's options runs without
 * them, provided that the schema accepts undefined.
 * @throws InvalidArgumentError if the options are refused in any other case
 */
async function parsedOptions(
  given: Settings,
  { log }: ActivityCall,
  { answer }: History,
  options: unknown,
): Promise<unknown> {
  const checked = options === LOST ? undefined : await checkedOptions(given, options)
  if (checked?.success) return checked.value
  // The options are the agent's own. Below this line they are inherited from a calling agent.
  if (checked && answer.options !== undefined) throw invalidOptions(checked.error.message)
  // The calling model gets the reason, so it leaves out the schema's error, which may quote the options.
  const reason = checked ? 'its callOptionsSchema refuses them' : 'the answer that called it has ended'
  if ((await validated(given, undefined)).success) {
    log.warn({ reason }, 'a sub-agent runs without the call options of its caller')
    return undefined
  }
  const message = `a sub-agent needs the call options of its caller, but ${reason}. If it can work without, make its schema optional`
  log.warn({}, message)
  throw invalidOptions(message)
}

function invalidOptions(message: string): Error {
  return new InvalidArgumentError({ parameter: 'options', value: undefined, message })
}

async function run(
  given: Settings,
  call: ActivityCall,
  history: History,
  callOptions: unknown,
): Promise<PreparedCall> {
  const value = await parsedOptions(given, call, history, callOptions)
  const initial = history.initialMessages
  const [question] = history.entries.find(entry => entry.number === history.answer.question)?.parts ?? []
  // An agent that was started with a text passes that text as `prompt`. Any other agent passes its messages.
  const prompt = !history.data.isConversation && question?.type === 'text' ? question.text : initial
  const count = initial.length
  const passed = { ...callSettings(given), stopWhen: given.stopWhen ?? DEFAULT_STOP }
  const options = { ...passed, ...scopeOf(call, history), prompt, options: value }
  const result: Partial<typeof options> & { messages?: ModelMessage[] } =
    ((await given.prepareCall!(options as never)) as object | undefined) ?? options
  const refusal = result.model
    ? refusalOf(result)
    : 'expected settings with a model, as in ({ options, ...settings }) => settings'
  if (refusal !== undefined)
    throw new InvalidArgumentError({ parameter: 'prepareCall', value: undefined, message: refusal })
  // A setting that `prepareCall` was given and has not returned is removed. It does not fall back to the agent's.
  const unset = Object.fromEntries(Object.keys(passed).map(name => [name, undefined]))
  const settings = {
    ...given,
    ...unset,
    ...callSettings(result),
    maxRetries: result.maxRetries ?? given.maxRetries,
  }
  const changed = result.messages ?? result.prompt ?? prompt
  // `prepareCall` may have added messages to the array in place, which shows in its length.
  if (changed === prompt && initial.length === count) return { settings }
  return { settings, messages: typeof changed === 'string' ? [{ role: 'user', content: changed }] : changed }
}

/** As in the SDK, absent options are not checked. */
export async function checkedOptions(settings: Settings, value: unknown) {
  return value === undefined ? ({ success: true, value } as const) : validated(settings, value)
}

async function validated({ callOptionsSchema }: Settings, value: unknown) {
  const result = await (callOptionsSchema && asSchema(callOptionsSchema).validate?.(value))
  return result ?? ({ success: true, value } as const)
}
