/** The imports `saga` and `undo`. sagas.ts and compensations.ts run them. */
import { inspect, types } from 'node:util'
import { runningMaker, WorkflowMistake } from './steps.js'
import type { Step } from './types.js'

/**
 * Runs a block that is either done as a whole or undone. If it throws or is stopped, the compensations that `undo` has added within it
 * run, and then the error or the stop goes on. If it returns, they pass to the saga around it, or else are dropped.
 *
 * @example
 * yield* saga(function* () {
 *   yield* undo(() => step('release', () => stock.release(key)))
 *   yield* step('reserve', () => stock.reserve(key, sku))
 * })
 *
 * @param body a generator function, or the call of one
 */
export function saga<Result>(body: Step<Result> | (() => Step<Result>)): Step<Result> {
  return runningMaker('saga').saga(body)
}

/**
 * Adds a compensation to the enclosing `saga`, or else to the run. If that fails or is stopped, its compensations run newest first, and no
 * stop interrupts them. Add one before the step that it undoes, which may take effect and still fail or be canceled.
 *
 * @example
 * yield* undo(() => step('release', () => stock.release(key)))
 * yield* step('reserve', () => stock.reserve(key, sku))
 *
 * @param compensate a generator function, or a function that returns a step
 */
export function undo(compensate: () => Step<unknown>): Step<void> {
  const maker = runningMaker('undo')
  if (typeof compensate === 'function' && !types.isAsyncFunction(compensate))
    return maker.make('undo', { kind: 'undo', compensate })
  // In `undo(refund())`, the missing function is the mistake to report, and not the missing `yield*`.
  maker.forgetUntaken()
  const mistake = new WorkflowMistake(
    `undo: expected a function that returns a step, found ${inspect(compensate, { depth: 0 })}: write yield* undo(() => step(…))`,
  )
  return maker.make('undo', { kind: 'mistake', mistake })
}
