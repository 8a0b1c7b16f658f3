/**
 * Detects the kind of an XState logic object. XState's creators do not mark their objects, so the kind is found by calling
 * the logic with XState's own events. This runs no user code.
 *
 * The kind matters because `fromCallback` is refused: a callback would have to begin again after each deploy. One that
 * pays would then pay twice, one that streams would repeat its text, and a long interval would never fire.
 */
import { type AnyStateMachine, StateMachine } from 'xstate'

export type LogicKind = 'machine' | 'promise' | 'callback' | 'observable' | 'transition' | 'unknown'

/** The structural part of XState logic. */
export interface LogicShape {
  readonly config?: unknown
  transition(state: unknown, event: { type: string; data?: unknown }, scope: unknown): unknown
  getInitialSnapshot(scope: unknown, input: unknown): unknown
  readonly start?: unknown
}

export function isMachine(logic: unknown): logic is AnyStateMachine {
  return logic instanceof StateMachine
}

export function kindOf(logic: unknown): LogicKind {
  if (isMachine(logic)) return 'machine'
  if (!isLogic(logic) || typeof logic.config !== 'function') return 'unknown'
  // Of XState's creators, only `fromTransition` makes logic without `start`. Promise and observable logic each end at
  // an event of their own, and callback logic ends at neither.
  if (logic.start === undefined) return 'transition'
  if (statusAfter(logic, 'xstate.promise.resolve') === 'done') return 'promise'
  if (statusAfter(logic, 'xstate.observable.complete') === 'done') return 'observable'
  return 'callback'
}

function isLogic(logic: unknown): logic is LogicShape {
  if (typeof logic !== 'object' || logic === null) return false
  const { transition, getInitialSnapshot } = logic as LogicShape
  return typeof transition === 'function' && typeof getInitialSnapshot === 'function'
}

function statusAfter(logic: LogicShape, type: string): unknown {
  try {
    const state = { status: 'active', output: undefined, error: undefined, input: undefined }
    return (logic.transition(state, { type, data: undefined }, { self: {} }) as { status: unknown }).status
  } catch {
    return undefined
  }
}
