/** The import `undo`. compensations.ts runs what it has added. */
import { inspect, types } from 'node:util'
import { runningMaker, WorkflowMistake } from './steps.js'
import type { Step } from './types.js'

/**
 * Adds a compensation to the running workflow. If the run fails or is canceled, its compensations run newest first, and no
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
