/**
 * A compiled machine: its states, its configurations, and the programs and plans computed so far for each configuration.
 *
 * A **configuration** is a set of active states. A program (`Selector`) finds the transitions that an event enables in
 * a configuration, and a **plan** lists the actions and the next configuration that result from taking them.
 */

import { limits } from '#actors/limits/limits.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { assertLegalConfiguration } from '../interpreter/configuration.ts'
import { microstepsMax } from '../interpreter/inert-machine.ts'
import { type HistoryValue, initialStates, withDescendants } from '../interpreter/state-tree.ts'
import type { AnyStateMachine, AnyStateNode } from '../interpreter/types.ts'
import { type CompiledStates, compileStates } from './compiled-states.ts'
import { Configuration, type MicrostepPlan } from './configuration.ts'
import type { GuardScope } from './guards.ts'
import { initialMicrostep, microstep, type Planner } from './microstep-plan.ts'
import {
  candidates,
  eventlessOf,
  matchesWildcard,
  type Selector,
  selectorFor,
  selectTransitions,
  unhandled,
} from './select-transitions.ts'
import type { Transition } from './transition.ts'

export class CompiledMachine implements Planner {
  readonly machine: AnyStateMachine
  readonly root: AnyStateNode
  readonly states: CompiledStates
  /** The configuration before an actor has entered any state. */
  readonly before: Configuration
  readonly iterationsMax: number
  /** Event types that some state handles by name. */
  readonly #named: ReadonlySet<string>
  readonly #wildcards: readonly string[]
  readonly #byNodes = new BoundedMap<string, Configuration>(limits.configurationsMax)
  readonly #byValue = new BoundedMap<string, Configuration>(limits.configurationsMax)
  #initialPlan: MicrostepPlan | undefined

  constructor(machine: AnyStateMachine) {
    this.machine = machine
    this.root = machine.root
    const nodes = withDescendants(machine.root)
    this.states = compileStates(machine, nodes)
    this.before = this.configurationOf([this.root])
    this.iterationsMax = microstepsMax(machine)
    this.#named = new Set([...this.states.values()].flatMap(({ on }) => [...on.keys()]))
    this.#wildcards = [...this.#named].filter(descriptor => descriptor.endsWith('*'))
  }

  initialPlan(): MicrostepPlan {
    this.#initialPlan ??= initialMicrostep(this, this.before, initialStates(this.root))
    return this.#initialPlan
  }

  /** The configuration of these states, in this order. */
  configurationOf = (nodes: readonly AnyStateNode[]): Configuration => {
    const key = nodes.map(node => node.order).join()
    const known = this.#byNodes.get(key)
    return (
      known ?? this.#byNodes.keep(key, new Configuration(this.root, nodes, eventlessOf(this.states, nodes)))
    )
  }

  /**
   * The configuration of the same states in document order.
   * @throws Error when they are not a legal configuration.
   */
  normalized(configuration: Configuration): Configuration {
    if (configuration.normalized === undefined) {
      const inOrder = configuration.nodes.toSorted((a, b) => a.order - b.order)
      assertLegalConfiguration(this.root, inOrder)
      configuration.normalized = this.configurationOf(inOrder)
      configuration.normalized.normalized = configuration.normalized
    }
    return configuration.normalized
  }

  selectTransitions(configuration: Configuration, scope: GuardScope): readonly Transition[] {
    const { selectors } = configuration
    const type = this.#typeFor(scope.event.type)
    let selector = selectors.get(type)
    // A cached undefined means that no active state handles the event.
    if (selector === undefined && !selectors.has(type)) {
      selector = this.#newSelector(configuration, scope.event.type)
      selectors.set(type, selector)
    }
    return selector === undefined ? unhandled : selectTransitions(selector, scope)
  }

  #newSelector({ value }: Configuration, type: string): Selector | undefined {
    return selectorFor(this.root, value, node => candidates(this.states.get(node)!.on, type))
  }

  /**
   * The key for an event type: the type itself if a state names it, else the wildcards that match it. So an unlimited
   * number of types needs limited memory.
   */
  #typeFor(type: string): string {
    return this.#named.has(type) ? type : this.#wildcardsFor(type)
  }

  #wildcardsFor(type: string): string {
    const matching = this.#wildcards.filter(descriptor => matchesWildcard(type, descriptor))
    // The NUL characters keep this key apart from the event types that states name.
    return `\0${matching.join('\0')}`
  }

  planFor(
    configuration: Configuration,
    enabled: readonly Transition[],
    history: HistoryValue,
  ): MicrostepPlan {
    const { plans } = configuration
    const [first] = enabled as readonly [Transition]
    // In the usual case, the transition itself is the key, so that no string has to be built.
    const key = enabled.length === 1 && !first.usesHistory ? first : planKey(enabled, history)
    return plans.get(key) ?? plans.keep(key, microstep(this, configuration, enabled, history))
  }

  /** The normalized configuration for a stored value. `nodesOf` computes its states on first use. */
  configurationAt(value: unknown, nodesOf: () => readonly AnyStateNode[]): Configuration {
    const key = JSON.stringify(value)
    const known = this.#byValue.get(key)
    if (known !== undefined) return known
    return this.#byValue.keep(key, this.normalized(this.configurationOf(nodesOf())))
  }
}

function planKey(enabled: readonly Transition[], history: HistoryValue): string {
  const numbers = enabled.map(({ number }) => number).join()
  if (!enabled.some(({ usesHistory }) => usesHistory)) return numbers
  const recalled = Object.entries(history).map(
    ([id, nodes]) => `${id}=${nodes.map(node => node.order).join()}`,
  )
  return `${numbers} ${recalled.join()}`
}
