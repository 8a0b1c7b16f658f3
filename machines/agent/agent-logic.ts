/**
 * An agent as ActorLogic. Its state has the stored form of a workflow without recorded steps, so whatever reads workflows
 * reads agents. A state with recorded steps was started before format 4, and is stepped as a workflow.
 */

import { behaviour, type Migration } from '../../actors/definition.js'
import { InvalidEventError } from '../../actors/errors.js'
import { mayUse } from '../../actors/formats.js'
import type { ActorLogic, Source, Step, StepContext, Stimulus } from '../../actors/logic.js'
import { activityPolicy } from '../activity-policy.js'
import { assertNotRunning } from '../migration/resume-machine.js'
import { RecordedSteps } from '../workflow/recorded-steps.js'
import { isWorkflowState, readWorkflowState } from '../workflow/stored-workflow.js'
import type { WorkflowState } from '../workflow/workflow-logic.js'
import { streamedParts } from './live-text.js'
import { pageDefinition } from './messages.js'
import { type Rules, TOOL_SOURCE } from './open-calls.js'
import type { AgentData } from './state.js'
import { toolSource } from './tool-call.js'
import { NEW_AGENT, Transition } from './transition.js'

const SOURCES = new Map<string, Source>([
  ['stopping', { kind: 'activity', run: async call => streamedParts(call), policy: activityPolicy() }],
  ['messages', { kind: 'child', logic: pageDefinition[behaviour].logic }],
])

type Logic = ActorLogic<WorkflowState>

export class AgentActorLogic implements Logic {
  readonly status: Logic['status'] = state => this.#workflow.status(state)
  readonly encode: Logic['encode'] = state => this.#workflow.encode(state)
  readonly decode: Logic['decode'] = bytes => this.#workflow.decode(bytes)
  readonly snapshot: Logic['snapshot'] = state => this.#workflow.snapshot(state)
  readonly canonical: Logic['canonical'] = state => this.#workflow.canonical(state)
  readonly #workflow: Logic
  readonly #rules: Rules

  constructor(rules: Rules, workflow: ActorLogic) {
    this.#workflow = workflow as Logic
    this.#rules = rules
  }

  initial(input: unknown, context: StepContext): Step<WorkflowState> {
    if (!mayUse(context, 4)) {
      if (input && this.#rules.actors === undefined) return this.#workflow.initial(input, context)
      throw new Error(
        'conversations and agents with actors need format 4: upgrade all members of the cluster first',
      )
    }
    const transition = new Transition(this.#rules, NEW_AGENT, context)
    transition.start(input)
    return stepOf(transition)
  }

  step(state: WorkflowState, stimulus: Stimulus, context: StepContext): Step<WorkflowState> {
    if (state.recorded.length > 0) return this.#workflow.step(state, stimulus, context)
    const transition = new Transition(this.#rules, state.seen.context as AgentData, context)
    const handled = state.seen.status === 'active' && transition.apply(stimulus)
    return handled ? stepOf(transition) : { state, effects: [], handled }
  }

  cancel(state: WorkflowState, context: StepContext): Step<WorkflowState> {
    if (state.recorded.length > 0 || state.seen.status !== 'active')
      return this.#workflow.cancel!(state, context)
    const seen = { ...state.seen, status: 'stopped', waits: [], receives: [] } as const
    return { state: { ...state, seen }, effects: [], handled: true }
  }

  get sourceNames(): readonly string[] {
    const tools = Object.keys(this.#rules.tools ?? {}).map(name => TOOL_SOURCE + name)
    return [...new Set([...(this.#workflow.sourceNames ?? []), ...tools])]
  }

  /** A tool that was removed from the settings still has a source, for the calls that are recorded. */
  source(src: string): Source | undefined {
    const known = SOURCES.get(src) ?? this.#workflow.source(src)
    if (known !== undefined || !src.startsWith(TOOL_SOURCE)) return known
    return toolSource(this.#rules, src.slice(TOOL_SOURCE.length))
  }
}

function stepOf(transition: Transition): Step<WorkflowState> {
  const state = { recorded: RecordedSteps.none(), seen: transition.finish() }
  return { state, effects: transition.effects, handled: true, isUnseen: true }
}

/** The state of an agent does not depend on its settings, so `upgrade` keeps it as it is. */
export const agentMigration: Migration = {
  isDefined: true,
  run({ record: { address, state, invocations, children } }) {
    const stored = isWorkflowState(state) ? readWorkflowState(state) : undefined
    if (stored?.recorded.length !== 0)
      throw new InvalidEventError(address, 'an agent of format 4', 'another kind of actor')
    // A tool call names what runs it, and the new version may not have that.
    const calls = (stored.seen.context as AgentData).answer?.calls ?? []
    const open = calls.filter(one => one.state !== 'running').map(one => ({ id: one.toolCallId }))
    assertNotRunning(address, [...invocations, ...children, ...open])
    return null
  },
  resume: (_, { record: { state, timers } }) => ({ state, invocations: [], timers, effects: [] }),
}
