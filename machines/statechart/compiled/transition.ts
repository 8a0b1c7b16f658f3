/**
 * A transition in the form that the executor uses: targets are states, guard and actions are functions.
 */

import { type HistoryValue, historyDefault, isHistory } from '../interpreter/state-tree.ts'
import type { AnyStateNode } from '../interpreter/types.ts'
import type { Guard } from './guards.ts'
import type { Op } from './running-step.ts'

/** The part of a transition that determines which states are left and entered. */
export interface TransitionEdge {
  readonly source: AnyStateNode
  /** Undefined: the transition has no target. */
  readonly target: readonly AnyStateNode[] | undefined
  readonly reenter: boolean
}

export interface Transition extends TransitionEdge {
  /** A number that is unique within the machine; plans are found by it. */
  readonly number: number
  /** Undefined: always enabled. */
  readonly guard: Guard | undefined
  /** The guard's name, for messages. */
  readonly guardName: string | undefined
  readonly ops: readonly Op[]
  /** Whether it has a target or actions. A transition without either forbids its event. */
  readonly hasEffect: boolean
  /** Whether its result may depend on the value of a history state. */
  readonly usesHistory: boolean
  /** An array with only this transition, to avoid allocating one for each selection. */
  readonly alone: readonly Transition[]
}

/** The targets, with each history state replaced by the states that it restores. */
export function getEffectiveTargetStates(
  target: readonly AnyStateNode[] | undefined,
  history: HistoryValue,
): Set<AnyStateNode> {
  const states = new Set<AnyStateNode>()
  for (const state of target ?? []) {
    if (!isHistory(state)) states.add(state)
    else
      for (const recalled of history[state.id] ?? getEffectiveTargetStates(historyDefault(state), history))
        states.add(recalled)
  }
  return states
}
