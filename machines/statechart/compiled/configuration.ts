/**
 * Sets of active states. Actors in the same states share one object, with its state value, its tags and the transitions
 * computed so far.
 *
 * Within a macrostep, the states are in the order in which they became active, since XState takes simultaneous transitions
 * in that order. Between macrosteps they are in document order; only this normalized form is stored.
 */
import { BoundedMap } from '#actors/util/bounded-map.ts'
import type { ActiveStates, HistoryValue } from '../interpreter/state-tree.ts'
import type { AnyStateNode } from '../interpreter/types.ts'
import type { Op } from './running-step.ts'
import { type Selector, type StateValue, stateValueOf } from './select-transitions.ts'
import type { Transition } from './transition.ts'

/** Microstep plans cached for one configuration. */
const CACHED_PLANS_MAX = 512

/** The result of taking certain transitions in a configuration; the same for all actors. */
export interface MicrostepPlan {
  /** Exit actions, transition actions and entry actions, in the order in which they run. */
  readonly ops: readonly Op[]
  /** New values for the history states of the states that are left; undefined when there are none. */
  readonly recorded: HistoryValue | undefined
  /** The next configuration; undefined when it does not change. */
  readonly next: Configuration | undefined
  /** Whether one of the transitions has a target or actions. */
  readonly hasEffect: boolean
}

export class Configuration implements ActiveStates {
  readonly nodes: readonly AnyStateNode[]
  readonly value: StateValue
  readonly tags: ReadonlySet<string>
  /**
   * The programs that select transitions, by event type. The value is undefined if no active state handles the type.
   * Their number is limited by the types that the machine names.
   */
  readonly selectors = new Map<string, Selector | undefined>()
  /** For each atomic state, the eventless transitions to check, innermost first. */
  readonly eventless: readonly (readonly Transition[])[]
  /** The key is the one enabled transition, or a text if there are several or the plan depends on history. */
  readonly plans = new BoundedMap<Transition | string, MicrostepPlan>(CACHED_PLANS_MAX)
  /** The configuration with the same states in document order. `CompiledMachine.normalized` sets it on first use. */
  normalized: Configuration | undefined

  constructor(
    root: AnyStateNode,
    nodes: readonly AnyStateNode[],
    eventless: readonly (readonly Transition[])[],
  ) {
    this.nodes = Object.freeze(nodes)
    this.value = stateValueOf(root, nodes)
    this.tags = new Set(nodes.flatMap(node => node.tags as string[]))
    this.eventless = eventless
  }
}
