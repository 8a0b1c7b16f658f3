/**
 * Sets of active states. Actors in the same states share one object, with its state value, its tags and the transitions
 * computed so far.
 *
 * Within a macrostep, the states are in the order in which they became active, since XState takes simultaneous transitions
 * in that order. Between macrosteps they are in document order; only this normalized form is stored.
 */
import { limits } from '../../../actors/limits/limits.js'
import { BoundedMap } from '../../../actors/util/bounded-map.js'
import { assertLegalConfiguration } from '../interpreter/configuration.js'
import type { AnyStateNode } from '../interpreter/types.js'
import type { Op } from './running-step.js'
import { type Selector, type StateValue, stateValueOf } from './select-transitions.js'
import type { ActiveStates, HistoryValue } from './state-tree.js'
import type { Transition } from './transition.js'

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
  /** Selection programs by event type. Their number is limited by the types that the machine names. */
  readonly selectors = new Map<string, Selector | undefined>()
  /** For each atomic state, the eventless transitions to check, innermost first. */
  readonly eventless: readonly (readonly Transition[])[]
  readonly plans = new BoundedMap<Transition | string, MicrostepPlan>(CACHED_PLANS_MAX)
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

/** The configurations of one machine. */
export class Configurations {
  readonly #root: AnyStateNode
  readonly #eventlessOf: (nodes: readonly AnyStateNode[]) => readonly (readonly Transition[])[]
  readonly #known = new BoundedMap<string, Configuration>(limits.configurationsMax)

  constructor(
    root: AnyStateNode,
    eventlessOf: (nodes: readonly AnyStateNode[]) => readonly (readonly Transition[])[],
  ) {
    this.#root = root
    this.#eventlessOf = eventlessOf
  }

  /** The configuration of these states, in this order. */
  of(nodes: readonly AnyStateNode[]): Configuration {
    const key = nodes.map(node => node.order).join()
    return (
      this.#known.get(key) ??
      this.#known.keep(key, new Configuration(this.#root, nodes, this.#eventlessOf(nodes)))
    )
  }

  /**
   * The configuration of the same states in document order.
   * @throws Error when they are not a legal configuration.
   */
  normalized(configuration: Configuration): Configuration {
    configuration.normalized ??= this.#normalize(configuration)
    return configuration.normalized
  }

  #normalize({ nodes }: Configuration): Configuration {
    const inOrder = [...nodes].sort((one, other) => one.order - other.order)
    assertLegalConfiguration(this.#root, inOrder)
    const normalized = this.of(inOrder)
    normalized.normalized = normalized
    return normalized
  }
}
