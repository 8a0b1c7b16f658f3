/**
 * Suspends a workflow whose record outgrows `recordBytesMax`. The step that crosses the limit is kept, since a clean-up
 * may need its result to compensate. That step sends the operation `overflow`, whose own step throws. So the workflow
 * is suspended, and holds the operation. Once the limit is raised, the operation has no effect. If an operator gives
 * the workflow up instead, it stops as after a cancellation.
 *
 * Commands that were queued before that operation may use a reserve above the limit, and the clean-up gets a second
 * reserve. Results that arrive during the suspension are held in the reserves, and so is a result whose step does not
 * fit. A clean-up step that exceeds both reserves fails and no code runs after it, so a retry with a higher limit can
 * finish the clean-up.
 *
 * In a built-in actor, and in entries of edition 1, `overflow` itself stops the workflow. A replay ignores limits, but
 * stops at that operation's entry.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { lengthMaxOf } from '#actors/codec/split-bytes.ts'
import { type ErrorValue, RECORD_FULL, TooLargeError } from '#actors/errors/errors.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { recordBytesOf } from '../actor-instance.ts'
import { type Draft, log, RESERVE_BYTES_MIN, sendOperation } from '../draft.ts'
import type { StepDeps } from '../step-result.ts'

const RESERVE_SHARE = 0.25
const HALF_FULL =
  'a workflow has filled half of its record, and cannot go on when it is full: call continueAsNew to drop the recorded steps'
/** Stored in the errors of failed entries. */
const WITH_CLEAN_UP = 'its record with the cleanup'
const UNFINISHED = 'its finally blocks have not finished: raise limits.recordBytesMax, and retry it'

/**
 * Checks the record's size at the end of a step, and stops a workflow that is full.
 * @throws TooLargeError, or as `suspendAsFull`
 */
export function checkRecordSize(draft: Draft, command: Command): void {
  try {
    checkSize(draft, command)
  } catch (error) {
    // A result or a timer has no sender that could take a refusal, so the workflow is suspended instead.
    const isOwnWork = command.kind === 'result' || command.kind === 'timer'
    if (isOwnWork && draft.code !== 'ending') suspendAsFull(draft, toErrorValue(error))
    throw error
  }
}

/** Throws the error that suspends a full workflow. It returns if the workflow must be stopped instead. */
export function suspendAsFull(draft: Draft, cause: ErrorValue): void {
  if (!waitsWhenFull(draft)) return
  const message = `its record is full (${draft.deps.limits.recordBytesMax} bytes): raise limits.recordBytesMax to resume it, or let it compensate and fail with 'perdure release --drop'`
  throw Object.assign(new Error(message, { cause }), { name: RECORD_FULL })
}

function waitsWhenFull({ binding, before, deps }: Draft): boolean {
  const isWorkflow = binding.logic.overflow !== undefined
  // A built-in actor is never suspended (failed-step.ts), so a full batch fails.
  if (isBuiltIn(before.record.address)) return false
  return isWorkflow && !before.isNew && !deps.isReplay
}

/**
 * Returns the error in which a full, suspended workflow ends if an operator gives it up. Undefined for any other actor.
 */
export function overflowIn({ quarantine }: ActorRecord): ErrorValue | undefined {
  const error = quarantine?.suspension?.error
  return error?.name === RECORD_FULL ? error.cause : undefined
}

/** The bytes above the limit that an actor may use to hold this command. Events leave the second reserve to results. */
export function reserveToHold(draft: Draft, { kind }: Command): number {
  if (draft.record.quarantine === undefined || !waitsWhenFull(draft)) return 0
  if (kind !== 'message') return 2 * reserveOf(draft)
  return overflowIn(draft.record) === undefined ? 0 : reserveOf(draft)
}

/**
 * Throws if the record exceeds the limit and the reserves that this step may use. Only a workflow, whose logic has the
 * method `overflow`, has reserves. `draft.code` tells what the step did:
 * - `running`: it ran the workflow's normal code. It may use one reserve, and then sends `overflow`.
 * - `ending`: the code has ended, or is about to end or restart. The step may use both reserves.
 * - undefined: it ran no code. It may use both reserves, if `mayUseReserve` allows any.
 */
function checkSize(draft: Draft, command: Command): void {
  const { binding, before, record, deps } = draft
  if (binding.logic.overflow === undefined || before.isNew) return draft.assertFits()
  const bytesMax = deps.limits.recordBytesMax
  const bytes = lengthMaxOf(record.state)
  // Warn in the step that crosses half of the limit.
  if (record.status === 'active' && 2 * bytes > bytesMax && 2 * lengthMaxOf(before.record.state) <= bytesMax)
    log(draft, { level: 'warn', fields: { bytes, bytesMax }, message: HALF_FULL, isOnce: true })
  if (draft.fits()) return
  if (!mayUseReserve(draft, command)) return draft.assertFits()
  const reserve = (draft.code === 'running' ? 1 : 2) * reserveOf(draft)
  if (draft.code === 'ending' && record.status === 'active') {
    const recordBytes = recordBytesOf(record)
    if (recordBytes <= bytesMax + reserve) return
    throw new TooLargeError(record.address, WITH_CLEAN_UP, recordBytes, bytesMax + reserve, UNFINISHED)
  }
  draft.assertFits(reserve)
  if (draft.code === 'running')
    sendOperation(draft, record.address, { type: 'overflow', error: toErrorValue(draft.tooLarge()) })
}

/**
 * Checks the record's size after a child has stored a command for its successor. A workflow may use the first
 * reserve for that, but not the one for its clean-up. @throws TooLargeError
 */
export function checkHeldSize(draft: Draft): void {
  const hasReserve = !draft.fits() && draft.binding.logic.overflow !== undefined
  draft.assertFits(hasReserve ? reserveOf(draft) : 0)
}

function reserveOf({ deps }: Draft): number {
  return Math.max(RESERVE_BYTES_MIN, deps.limits.recordBytesMax * RESERVE_SHARE)
}

/** Whether this is the error that `checkSize` throws for a clean-up that exceeds both reserves. */
export function isUnfinishedCleanUp({ details }: ErrorValue): boolean {
  return (details as { what?: unknown } | undefined)?.what === WITH_CLEAN_UP
}

/** Whether `overflow` is still needed. A `continueAsNew` or a reset may have shrunk the record meanwhile. */
export function isStillFull(record: ActorRecord, _: unknown, { isReplay, limits }: StepDeps): boolean {
  return isReplay === true || recordBytesOf(record) > limits.recordBytesMax
}

/**
 * Whether the step may exceed the record's limit. A step that ran the workflow's code always may. An event
 * that only enters the mailbox is refused instead, and an `each` whose results do not fit gets an error.
 */
function mayUseReserve({ code, before, record, deps }: Draft, { kind }: Command): boolean {
  if (code !== undefined) return true
  if (kind === 'message') return record.status !== 'active'
  // A result that ran no code, such as one item of an `each`, passes only if the record was above the limit already.
  return kind !== 'result' || before.weight > deps.limits.recordBytesMax
}
