/**
 * An actor's state in the compiled executor. It is also the snapshot that users get: it has the same members as an XState
 * snapshot, and XState's functions accept it.
 */
import { type AnyStateMachine, matchesState, type StateValue } from 'xstate'
import type { ActorEvent } from '../../../actors/model/command.js'
import type { HistoryValue } from '../interpreter/state-tree.js'
import { type AnyStateNode, home, type OpenSnapshot } from '../interpreter/types.js'
import type { CompiledMachine } from './compiled-machine.js'
import type { Configuration } from './configuration.js'

const active: unique symbol = Symbol('perdure.configuration')
const compiled: unique symbol = Symbol('perdure.machine')

/** The parts of a state besides its configuration. */
export interface StateParts {
  readonly status: OpenSnapshot['status']
  readonly context: unknown
  readonly historyValue: HistoryValue
  readonly output: unknown
  readonly error: unknown
}

/** The normalized configuration of a state. */
export function configurationOf(state: MachineState): Configuration {
  return state[active]
}

export class MachineState implements OpenSnapshot {
  status: OpenSnapshot['status']
  output: unknown
  error: unknown
  context: unknown
  value: unknown
  tags: ReadonlySet<string>
  children: Record<string, unknown>
  historyValue: HistoryValue
  readonly machine: AnyStateMachine
  readonly _nodes: AnyStateNode[];
  [home]: string | undefined
  readonly [active]: Configuration
  readonly [compiled]: CompiledMachine

  constructor(
    machine: CompiledMachine,
    configuration: Configuration,
    parts: StateParts,
    children: Record<string, unknown>,
  ) {
    this.status = parts.status
    this.output = parts.output
    this.error = parts.error
    this.context = parts.context
    this.value = configuration.value
    this.tags = configuration.tags
    this.children = children
    this.historyValue = parts.historyValue
    this.machine = machine.machine
    this._nodes = configuration.nodes as AnyStateNode[]
    this[home] = undefined
    this[active] = configuration
    this[compiled] = machine
  }

  matches(partial: StateValue): boolean {
    return matchesState(partial, this.value as StateValue)
  }

  hasTag(tag: string): boolean {
    return this.tags.has(tag)
  }

  /** Whether the event has an enabled transition with a target or actions. Runs guards. */
  can(event: ActorEvent): boolean {
    const scope = { context: this.context, event, configuration: this[active] }
    return this[compiled].selectTransitions(this[active], scope).some(({ hasEffect }) => hasEffect)
  }

  getMeta(): Record<string, unknown> {
    const withMeta = this[active].nodes.filter(({ meta }) => meta !== undefined)
    return Object.fromEntries(withMeta.map(({ id, meta }) => [id, meta]))
  }

  toJSON(): object {
    const { status, output, error, context, value, tags, children, historyValue } = this
    return { status, output, error, context, value, tags: [...tags], children, historyValue }
  }
}
