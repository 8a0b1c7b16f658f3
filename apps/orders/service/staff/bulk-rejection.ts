/**
 * Carries out the form that rejects several orders. Each rejection is an ordinary REFUSE of the reviewer. Nothing else
 * records the form's progress, so after a crash the same form is simply sent again.
 */
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import { order } from '../definitions.js'
import { callApi } from '../http/api.js'
import { isKey } from '../intake/fields.js'
import { bulkNotePrefix } from './answers.js'
import { ordersPerFormMax, waitsForReview } from './bulk-orders.js'
import { type Form, readDays, readNote } from './forms.js'
import { changeMark, mapInChunks, readMarks, type SignalSubject } from './marks.js'
import type { Order } from './open-cases.js'

/**
 * The name of an order's checkbox is this prefix and the order's id. With one name for all, a browser that returns to
 * the page would restore the selection by position, although the page may then have other orders.
 */
export const orderFieldPrefix = 'order.'

export interface BulkResult {
  readonly rejected: number
  /** The selected orders that were decided or canceled after the form was shown. */
  readonly left: number
}

interface Rejection {
  readonly client: Client
  readonly subject: SignalSubject
  readonly event: { readonly type: 'REFUSE'; readonly by: string; readonly reason: string }
  /** Is the same for both requests of a double click, so that an order records the answer only once. */
  readonly commandId: string | undefined
}

export function selectedOrderIds(form: Form): string[] {
  const names = form.names.filter(name => name.startsWith(orderFieldPrefix))
  return names.map(name => name.slice(orderFieldPrefix.length))
}

/** @throws HTTPException with a message for the reviewer */
export async function rejectSelected(
  client: Client,
  reviewer: string,
  subject: SignalSubject,
  form: Form,
): Promise<BulkResult> {
  const orderIds = selectedOrderIds(form)
  if (orderIds.length === 0 || orderIds.length > ordersPerFormMax || !orderIds.every(isKey))
    throw new HTTPException(400, { message: `Select from 1 to ${ordersPerFormMax} orders.` })
  const note = readNote(form)
  const blockDays = form('block') ? readDays(form, 'block') : undefined
  const event = { type: 'REFUSE', by: reviewer, reason: bulkNotePrefix + note } as const
  const commandId = form('shownAt') ? `bulk-rejection:${reviewer}:${form('shownAt')}` : undefined

  // An order that fails must not keep the others waiting.
  const errors: string[] = []
  const outcomes = await mapInChunks(orderIds, orderId =>
    rejectOrder({ client, subject, event, commandId }, orderId).catch(error => {
      errors.push(`order ${orderId}: ${error.message}`)
    }),
  )
  const rejected = outcomes.filter(outcome => outcome === 'rejected').length
  const left = outcomes.filter(outcome => outcome === 'left').length

  // As with “Refuse and block”, nobody is blocked whose orders another reviewer has just approved.
  if (blockDays !== undefined && rejected > 0 && (await readMarks(client, [subject])).length === 0)
    await changeMark(client, reviewer, subject, { kind: 'block', by: reviewer, note, days: blockDays }).catch(
      error => errors.push(`the block: ${error.message}`),
    )
  if (errors.length > 0) {
    const message = `Rejected: ${rejected}. Left alone: ${left}. Failed: ${errors.length}, such as ${errors[0]}. You can send the form again.`
    throw new HTTPException(503, { message })
  }
  return { rejected, left }
}

async function rejectOrder(rejection: Rejection, orderId: string): Promise<'rejected' | 'left'> {
  const { client, subject, event, commandId } = rejection
  const actor = client.actor(order, orderId)
  const before = await actor.getSnapshot()
  // The order has been erased, or was never among those that the form showed.
  if (before?.context.purchase?.intake?.signals?.[subject.signal] !== subject.hash) return 'left'
  if (!waitsForReview(before)) return hasAnswer(before, event) ? 'rejected' : 'left'

  const target = [order.type, orderId, 'send'] as const
  const { handled } = await callApi<{ handled: boolean }>(client, event.by, target, event, commandId)
  if (handled) return 'rejected'
  const after = await actor.getSnapshot()
  if (after && waitsForReview(after)) throw new Error('an operator must upgrade or repair it')
  return after && hasAnswer(after, event) ? 'rejected' : 'left'
}

/** Whether the order already has this very answer, because the form was sent before. */
function hasAnswer({ context: { review } }: Order, { by, reason }: Rejection['event']): boolean {
  return review?.answer?.by === `reviewer:${by}` && review.answer.reason === reason
}
