/** What the forms of an order's page do. An HTTPException is shown on that page. */
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import { totalRefunded } from '../../actors/after-sale/context.ts'
import type { CaseKind } from '../../actors/common/cases.ts'
import { roundToCents } from '../../actors/common/money.ts'
import type { OrderEvent } from '../../actors/order/events.ts'
import { handedOverShipments } from '../../actors/order/sale.ts'
import { order } from '../definitions.ts'
import { callApi } from '../http/api.ts'
import { answersTo } from './answers.ts'
import { readBlockChoices } from './block-choices.ts'
import { digestOfCase } from './case-facts.ts'
import { type Form, readDays, readNote } from './forms.ts'
import { addHistory, type FullFile, hasDecision } from './history.ts'
import {
  changeMark,
  fieldOf,
  isOfOnePerson,
  type ListedMark,
  markByForm,
  readMarks,
  type Subject,
  subjectsOf,
} from './marks.ts'
import { type OpenCase, type OrderFile, readOrderFile } from './open-cases.ts'
import { readUnseenMarks } from './shown-marks.ts'
import { isNewlyShared, newlySharedNotice } from './shown-sharing.ts'

interface Submission {
  readonly client: Client
  readonly reviewer: string
  readonly file: FullFile
  readonly form: Form
}

export const markHasChanged = 'Nothing was saved, since a mark has changed. Read it, and decide again.'

/**
 * Carries out a form. The name of the pressed button tells which form it is.
 * @returns the page that the reviewer gets next
 */
export async function submitForm(submission: Submission): Promise<'list' | 'order'> {
  const { form } = submission
  if (form('mark')) await setMarks(submission)
  else if (form('remove')) await removeMarks(submission)
  else if (form('cancel')) await cancelOrder(submission)
  else return await answerCase(submission)
  return 'order'
}

async function answerCase(submission: Submission): Promise<'list' | 'order'> {
  const { client, reviewer, file, form } = submission
  const noLongerOpen = 'Your answer was not saved: the case is no longer open.'
  const open = file.cases.find(({ id }) => id === form('case'))
  // A case's id begins with its kind, as in `chargeback:cb-1`.
  const kind = open?.kind ?? (form('case').split(':')[0] as CaseKind)
  const answer = answersTo(kind).find(({ label }) => label === form('answer')) ?? refuse(409, noLongerOpen)
  const note = readNote(form, answer.needsNote && open !== undefined)
  const event = answer.event(reviewer, note, form('case'))
  const blocked = answer.blocks ? await readSubjectsToBlock(submission) : []
  const problem = open ? await sendAnswer(submission, open, event) : noLongerOpen
  if (problem) await refuseUnlessSaved(submission, event, problem)
  if (!answer.blocks) return 'list'
  // The blocks are set only after the refusal has counted, so that nobody is blocked whom another reviewer has just
  // approved.
  const block = { kind: 'block', by: reviewer, note } as const
  await Promise.all(blocked.map(one => markByForm(client, one, block))).catch(error =>
    refuse(503, `The order is refused, but a block is missing (${error.message}). Set it below.`),
  )
  return 'order'
}

/** Sends the answer if the case is still as the page has shown it. If the answer does not count, returns why. */
async function sendAnswer(
  submission: Submission,
  open: OpenCase,
  event: OrderEvent,
): Promise<string | undefined> {
  const { client, file, form } = submission
  // A program's form has no page, and so no digest.
  if (form('shownCase') && form('shownCase') !== digestOfCase(open, file))
    return 'Your answer was not saved, since the case has changed. Read it, and answer again.'
  if (event.type === 'APPROVE') {
    // A profile that cannot be read must not keep a reviewer from answering a case.
    const unseen = await readUnseenMarks(client, form, subjectsOf(file.purchase)).catch(() => [])
    if (unseen.some(({ kind }) => kind === 'block')) return markHasChanged
  }
  if (await send(submission, open.heldBy, event)) return undefined
  return 'Your answer had no effect. Somebody else has answered first, or an operator must upgrade or repair the order.'
}

/** A browser shows the reply to the second request of a double click, although the first has saved the decision. */
async function refuseUnlessSaved(
  { client, file, form }: Submission,
  event: OrderEvent,
  problem: string,
): Promise<void> {
  const latest = await addHistory(client, await readOrderFile(client, file.orderId))
  // A reviewer may have given the same answer before, as with “Try again”. The page has then shown that decision.
  const decisions = latest.decisions.slice(Number(form('shownDecisions')))
  if (!hasDecision({ ...latest, decisions }, event)) refuse(409, problem)
}

/** A block that somebody has set meanwhile stays as it is, as when a reviewer refuses several orders of one thief. */
async function readSubjectsToBlock(submission: Submission): Promise<Subject[]> {
  const selected = await readSelection(submission)
  const unseen = await readUnseenMarks(submission.client, submission.form, selected).catch(() => [])
  if (unseen.some(({ kind }) => kind === 'allow')) refuse(409, markHasChanged)
  await refuseIfNewlyShared(submission, selected)
  return selected.filter(subject => !unseen.some(mark => fieldOf(mark) === fieldOf(subject)))
}

async function refuseIfNewlyShared(
  { client, file, form }: Submission,
  blocked: readonly Subject[],
): Promise<void> {
  const choices = await readBlockChoices(client, file, blocked)
  const shared = choices.find(choice => isNewlyShared(form, choice))
  if (shared) refuse(409, newlySharedNotice(shared))
}

/** A program's form has no checkboxes, and so no field `hasSelection`. It gets what the page would have selected. */
async function readSelection({ client, file, form }: Submission): Promise<Subject[]> {
  if (!form('hasSelection'))
    return (await readBlockChoices(client, file)).flatMap(({ subject, isSelected }) =>
      isSelected ? subject : [],
    )
  const selected = subjectsOf(file.purchase).filter(
    subject => isOfOnePerson(subject) && form(fieldOf(subject)),
  )
  if (selected.length === 0)
    refuse(400, 'Your answer was not saved. Select what to block, or choose “Refuse”.')
  return selected
}

async function setMarks(submission: Submission): Promise<void> {
  const { client, reviewer, file, form } = submission
  const kind = form('mark') === 'allow' ? 'allow' : 'block'
  const subjects = subjectsOf(file.purchase).filter(one =>
    kind === 'allow' ? 'customer' in one : form(fieldOf(one)),
  )
  if (subjects.length === 0)
    refuse(400, kind === 'allow' ? 'A guest cannot be allowed.' : 'Select what to block.')
  const days = readDays(form, kind)
  const request = { kind, by: reviewer, note: readNote(form), days } as const
  // After a double click, the second request finds the marks that the first has set.
  const isOwn = (mark: ListedMark) => mark.kind === kind && mark.by === reviewer && mark.note === request.note
  if (!(await readUnseenMarks(client, form, subjects)).every(isOwn)) refuse(409, markHasChanged)
  await refuseIfNewlyShared(submission, subjects)
  await Promise.all(subjects.map(one => markByForm(client, one, request)))
}

async function removeMarks({ client, reviewer, file, form }: Submission): Promise<void> {
  const selected = subjectsOf(file.purchase).filter(subject => form(fieldOf(subject)))
  if (selected.length === 0) refuse(400, 'Select the marks to remove.')
  const marks = await readMarks(client, selected)
  // A checkbox's value is the time at which its mark was set. If that differs, somebody has set a new mark since the
  // page was shown, and the reviewer has not read its note.
  if (marks.some(mark => String(mark.at) !== form(fieldOf(mark))))
    refuse(409, 'Nothing was removed, since one of these marks has changed. Read them, and select again.')
  await Promise.all(marks.map(mark => changeMark(client, reviewer, mark, undefined)))
}

/** The most that a cancellation would refund; undefined if the staff cannot cancel the order. */
export function refundOnCancel({ order, afterSale }: OrderFile): number | undefined {
  if (order?.status !== 'active' || !order.matches('open')) return undefined
  const { purchase, facts } = order.context
  if (!purchase || purchase.intake?.isShadow || 'CANCEL' in facts) return undefined
  if (handedOverShipments(order.context).length > 0) return undefined
  // Usually the order's own copy of the refunded sum is enough. But the order gets that sum only once it is charged,
  // and the shop's platform can refund during a review. So for an order that is paid elsewhere, the after-sale actor's
  // sum is used. The 0 is what a cancellation has refunded so far.
  const refunded = purchase.intake?.isPaidElsewhere
    ? totalRefunded(0, afterSale)
    : (order.context.afterSale?.refunded ?? 0)
  return Math.max(0, roundToCents(purchase.amount - refunded))
}

async function cancelOrder(submission: Submission): Promise<void> {
  const { reviewer, file, form } = submission
  const tooLate = 'You cannot cancel this order: a carrier has it, or it is canceled or has ended.'
  const refund = refundOnCancel(file)
  // The field has the amount that the page showed, and that the reviewer has confirmed.
  if (refund !== undefined && form('refund') !== String(refund))
    refuse(409, 'The order was not canceled. Confirm the amount of its refund, which may have changed.')
  // The shop may show the reason to its customer, so the note stays out of it.
  const event = { type: 'CANCEL', reason: 'canceled by the staff', reviewer, note: readNote(form) } as const
  const isHandled = refund !== undefined && (await send(submission, order.type, event))
  if (!isHandled) await refuseUnlessSaved(submission, event, tooLate)
}

/** Returns whether the actor has handled the event. */
async function send(
  { client, reviewer, file }: Submission,
  type: string,
  event: OrderEvent,
): Promise<boolean> {
  return (await callApi<{ handled: boolean }>(client, reviewer, [type, file.orderId, 'send'], event)).handled
}

function refuse(status: 400 | 409 | 503, message: string): never {
  throw new HTTPException(status, { message })
}
