/**
 * Carries out the form that rejects several orders. Each rejection is an ordinary REFUSE of the reviewer. Nothing else
 * records the form's progress, so after a crash the same form is simply sent again.
 */
import { hash } from 'node:crypto'
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import type { LeaveOut } from '../../actors/order/events.ts'
import { order } from '../definitions.ts'
import { callApi } from '../http/api.ts'
import { isKey } from '../intake/fields.ts'
import { bulkNotePrefix } from './answers.ts'
import { ordersPerFormMax, readProtections, waitsForReview } from './bulk-orders.ts'
import { type Form, readDays, readNote } from './forms.ts'
import { readOrderHistory } from './history.ts'
import { changeMark, mapInChunks, readMarks, type SignalSubject } from './marks.ts'
import type { Order } from './open-cases.ts'
import type { Pace } from './pace.ts'

/**
 * The name of an order's checkbox is this prefix and the order's id. With one name for all, a browser that returns to
 * the page would restore the selection by position, although the page may then have other orders.
 */
export const orderFieldPrefix = 'order.'

/**
 * A hidden field with this prefix and an order's id says how the form has shown the order: as `selected`, or with the
 * names of the protections and the caution for which it began unselected.
 */
export const shownFieldPrefix = 'shown.'

export interface BulkResult {
  readonly rejected: number
  /** The selected orders that were decided or canceled after the form was shown. */
  readonly left: number
  /** The selected orders that a reviewer has left out after the form was shown. */
  readonly skipped: number
  /** The selected orders whose customer was allowed after the form was shown. */
  readonly allowed: number
  /** The orders that this reviewer has left out, but that someone had rejected already. */
  readonly lost: number
}

/** A form that has no mistakes. */
export interface Submission {
  readonly reviewer: string
  readonly subject: SignalSubject
  readonly selected: readonly string[]
  /** The orders that began selected, and whose checkbox the reviewer has cleared. */
  readonly cleared: readonly string[]
  readonly form: Form
  readonly note: string
  readonly blockDays: number | undefined
  /** Is the same for both requests of a double click, so that an order records each event only once. */
  readonly commandId: string | undefined
}

function orderIdsAfter(prefix: string, form: Form): string[] {
  return form.names.filter(name => name.startsWith(prefix)).map(name => name.slice(prefix.length))
}

export const selectedOrderIds = (form: Form): string[] => orderIdsAfter(orderFieldPrefix, form)

export const readShownAs = (form: Form, orderId: string): string[] =>
  form(shownFieldPrefix + orderId).split(' ')

/** @throws HTTPException with a message for the reviewer */
export function readSubmission(reviewer: string, subject: SignalSubject, form: Form): Submission {
  const selected = selectedOrderIds(form)
  const cleared = orderIdsAfter(shownFieldPrefix, form).filter(
    id => readShownAs(form, id).includes('selected') && !selected.includes(id),
  )
  // A form that rejects nothing still records which orders the reviewer has left out.
  const isEmpty = selected.length === 0 && cleared.length === 0
  const fitsForm = (ids: string[]) => ids.length <= ordersPerFormMax && ids.every(isKey)
  if (isEmpty || !fitsForm(selected) || !fitsForm(orderIdsAfter(shownFieldPrefix, form)))
    throw new HTTPException(400, { message: `Select from 1 to ${ordersPerFormMax} orders.` })
  return {
    reviewer,
    subject,
    selected,
    cleared,
    form,
    note: readNote(form),
    blockDays: form('block') ? readDays(form, 'block') : undefined,
    commandId: form('shownAt') ? `bulk-rejection:${reviewer}:${form('shownAt')}` : undefined,
  }
}

/**
 * @param onProgress gets the number of the selected orders that have had their turn
 * @throws HTTPException with a message for the reviewer
 */
export async function rejectSelected(
  client: Client,
  pace: Pace,
  submission: Submission,
  onProgress?: (done: number) => void,
): Promise<BulkResult> {
  const { reviewer, subject, selected, cleared, note, blockDays } = submission
  // An order that fails must not keep the others waiting.
  const errors: string[] = []
  const recordError = (what: string) => (error: Error) => void errors.push(`${what}: ${error.message}`)

  // This comes first, since a colleague's form may be rejecting the same orders right now.
  await mapInChunks(cleared, id => leaveOut(client, submission, id).catch(recordError(`order ${id}`)))
  const counts = { rejected: 0, left: 0, skipped: 0, allowed: 0 }
  for (const [index, id] of selected.entries()) {
    const outcome = await pace
      .run(count => rejectOrder(client, submission, id, count))
      .catch(recordError(`order ${id}`))
    if (outcome) counts[outcome]++
    onProgress?.(index + 1)
  }

  // As with “Refuse and block”, nobody is blocked whose orders another reviewer has just approved.
  if (blockDays !== undefined && counts.rejected > 0 && (await readMarks(client, [subject])).length === 0) {
    const block = { kind: 'block', by: reviewer, note, days: blockDays } as const
    await changeMark(client, reviewer, subject, block).catch(recordError('the block'))
  }
  if (errors.length > 0) {
    const message = `Rejected: ${counts.rejected}. Left alone: ${counts.left + counts.skipped + counts.allowed}. Failed: ${errors.length}, such as ${errors[0]}. You can send the form again.`
    throw new HTTPException(503, { message })
  }
  return { ...counts, lost: await countRefused(client, cleared) }
}

/** Returns undefined if the order has been erased, or was never among those that the form showed. */
async function readShownOrder(
  client: Client,
  subject: SignalSubject,
  id: string,
): Promise<Order | undefined> {
  const snapshot = await client.actor(order, id).getSnapshot()
  return snapshot?.context.purchase?.intake?.signals?.[subject.signal] === subject.hash ? snapshot : undefined
}

async function leaveOut(client: Client, submission: Submission, orderId: string): Promise<void> {
  const { reviewer, subject, note, commandId } = submission
  const snapshot = await readShownOrder(client, subject, orderId)
  if (snapshot === undefined || !waitsForReview(snapshot)) return
  const event: LeaveOut = { type: 'LEAVE_OUT', by: reviewer, note }
  // A reviewer may go back to the form, and select the order after all or change the note. Either needs another id.
  const id = commandId && `${commandId}:left-out:${hash('sha256', note, 'base64url')}`
  await callApi(client, reviewer, [order.type, orderId, 'send'], event, id)
}

async function rejectOrder(
  client: Client,
  submission: Submission,
  orderId: string,
  countRejection: () => void,
): Promise<Exclude<keyof BulkResult, 'lost'>> {
  const { reviewer, subject, form, note, commandId } = submission
  const event = { type: 'REFUSE', by: reviewer, reason: bulkNotePrefix + note } as const
  // The order already has this very answer if the form was sent before.
  const hasAnswer = ({ context: { review } }: Order) =>
    review?.answer?.by === `reviewer:${reviewer}` && review.answer.reason === event.reason

  const before = await readShownOrder(client, subject, orderId)
  if (before === undefined) return 'left'
  if (!waitsForReview(before)) return hasAnswer(before) ? 'rejected' : 'left'
  const protections = await readProtections(
    client,
    before.context.purchase!,
    await readOrderHistory(client, orderId),
  )
  const unseen = protections.find(one => !readShownAs(form, orderId).includes(one))
  if (unseen) return unseen === 'allowed' ? 'allowed' : 'skipped'

  countRejection()
  const target = [order.type, orderId, 'send'] as const
  const { handled } = await callApi<{ handled: boolean }>(client, reviewer, target, event, commandId)
  if (handled) return 'rejected'
  const after = await client.actor(order, orderId).getSnapshot()
  if (after && waitsForReview(after)) throw new Error('an operator must upgrade or repair it')
  return after && hasAnswer(after) ? 'rejected' : 'left'
}

async function countRefused(client: Client, orderIds: readonly string[]): Promise<number> {
  const snapshots = await mapInChunks(orderIds, id => client.actor(order, id).getSnapshot())
  return snapshots.filter(snapshot => snapshot?.context.review?.answer?.approved === false).length
}
