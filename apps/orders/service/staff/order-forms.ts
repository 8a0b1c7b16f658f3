/** The forms with which a reviewer blocks, allows, removes marks and cancels. order-actions.ts takes them. */
import { html } from 'hono/html'
import { type MarkKind, markDays } from '../../actors/fraud/marks.ts'
import { isFullyCharged } from '../../actors/order/sale.ts'
import type { BlockChoice } from './block-choices.ts'
import { markTitle } from './findings.ts'
import { actionForm, daysField, type Form, noteField } from './forms.ts'
import type { FullFile } from './history.ts'
import { amountText, type Html, section, timeText } from './layout.ts'
import {
  fieldOf,
  isGuestPurchase,
  isOfOnePerson,
  type ListedMark,
  type Subject,
  subjectInWords,
} from './marks.ts'
import type { OrderFile } from './open-cases.ts'
import { refundOnCancel } from './order-actions.ts'
import { shownMarksField } from './shown-marks.ts'
import { isNewlyShared, shownSharingField } from './shown-sharing.ts'

/** What the forms of an order's page show. */
export interface FormState {
  readonly file: FullFile
  /** The address of the page, to which its forms are sent. */
  readonly path: string
  readonly blockChoices: readonly BlockChoice[]
  /** The marks of the order's customer and signals. */
  readonly marks: readonly ListedMark[]
  /** The form that the reviewer has just sent, if it was not carried out. */
  readonly refused: Form | undefined
}

/** A form that also sends back which marks and warnings, and how many decisions, its page has shown. */
export function orderForm({ file, path, marks, blockChoices }: FormState, fields: Html): Html {
  const decisions = html`<input type="hidden" name="shownDecisions" value="${file.decisions.length}">`
  return actionForm(
    path,
    html`${shownMarksField(marks)}${shownSharingField(blockChoices)}${decisions}${fields}`,
  )
}

export function actionsSection(state: FormState): Html | undefined {
  const { file, blockChoices, refused } = state
  /** `button` and `value` are those of the form's button, and tell whether it is the refused form. */
  function action(
    title: string,
    [button, value]: [string, string],
    fieldsOf: (typed?: Form) => Html | undefined,
  ) {
    const typed = refused?.(button) === value ? refused : undefined
    const fields = fieldsOf(typed)
    return (
      fields &&
      html`<details ${typed && 'open'}><summary>${title}</summary>${orderForm(state, fields)}</details>`
    )
  }
  const forms = [
    action('Cancel this order', ['cancel', 'order'], typed => cancelFields(file, typed)),
    action('Block further orders', ['mark', 'block'], typed => blockFields(blockChoices, typed)),
    action('Allow this customer', ['mark', 'allow'], typed => allowFields(file, typed)),
  ].filter(Boolean)
  return forms.length > 0 ? section('Actions', html`${forms}`) : undefined
}

/**
 * Lists the marks of an order's customer and signals. The value of a checkbox is the time at which its mark was set.
 */
export function marksForm({ path, marks, refused }: FormState): Html | undefined {
  if (marks.length === 0) return undefined
  const wasSelected = (mark: ListedMark) => refused?.(fieldOf(mark)) === String(mark.at)
  const boxes = marks.map(
    mark => html`<label class="row mark"><input type="checkbox" name="${fieldOf(mark)}" value="${mark.at}"${wasSelected(mark) && ' checked'}>
  <span>${markTitle(mark)}<q>${mark.note}</q>
  <small>By <bdi>${mark.by}</bdi> on <time>${timeText(mark.at)}</time>, until <time>${timeText(mark.until)}</time></small></span></label>`,
  )
  const button = html`<div class="row"><button name="remove" value="marks">Remove the selected marks</button></div>`
  return actionForm(path, html`${boxes}${button}`)
}

function cancelFields(file: OrderFile, typed: Form | undefined): Html | undefined {
  const refund = refundOnCancel(file)
  if (refund === undefined) return undefined
  const amount = amountText(refund, file.purchase?.currency)
  const byService = isFullyCharged(file.order!.context)
    ? `Refund ${amount}`
    : `Refund what gets charged of ${amount}`
  const confirmation = file.purchase?.intake?.isPaidElsewhere
    ? `I will refund ${amount} at the shop’s platform`
    : byService
  return html`<p>No carrier has reported it yet. Make sure that its parcel does not leave.</p>
${noteField('Why do you cancel?', typed?.('note'))}
<label class="row"><input type="checkbox" name="refund" value="${refund}" required${typed?.('refund') === String(refund) && ' checked'}> ${confirmation}</label>
<div class="row"><button name="cancel" value="order">Cancel the order</button></div>`
}

const longerBlockStays = html`<small>An existing block that lasts longer stays as it is.</small>`

function blockFields(choices: readonly BlockChoice[], typed: Form | undefined): Html | undefined {
  if (choices.length === 0) return undefined
  const boxes = choices.map(choice => {
    const effect = isOfOnePerson(choice.subject) ? 'Reject' : 'Review'
    return blockCheckbox(choice, `${effect} orders with this ${subjectInWords(choice.subject)}`, typed)
  })
  return html`${boxes}${longerBlockStays}${markFields('block', 'Block', typed)}`
}

/** The checkboxes of the answer “Refuse and block”. */
export function refusalBlockFields(choices: readonly BlockChoice[], typed: Form | undefined): Html {
  const boxes = choices.map(choice => blockCheckbox(choice, `This ${subjectInWords(choice.subject)}`, typed))
  return html`<fieldset class="stack">
  <legend>“Refuse and block” rejects further orders for ${markDays.block.usual} days if they have:</legend>
  <input type="hidden" name="hasSelection" value="yes">${boxes}
  ${longerBlockStays}
</fieldset>`
}

function blockCheckbox(choice: BlockChoice, label: string, typed: Form | undefined): Html {
  const { subject, hitsOthers, isSelected } = choice
  // The reviewer's own choice stays, unless it was made without the present warning.
  const isUninformed = typed !== undefined && !isSelected && isNewlyShared(typed, choice)
  const isChecked = typed ? typed(fieldOf(subject)) !== '' && !isUninformed : isSelected
  return html`<label class="row mark"><input type="checkbox" name="${fieldOf(subject)}" ${isChecked && 'checked'}>
  <span>${label}${hitsOthers && othersWarning(subject)}</span></label>`
}

export function othersWarning(subject: Subject): Html {
  return html`<small class="warning">A block may also reject other customers, who have bought with this ${subjectInWords(subject)}.</small>`
}

function allowFields({ purchase }: OrderFile, typed: Form | undefined): Html | undefined {
  if (!purchase || isGuestPurchase(purchase)) return undefined
  return html`<p>Their further orders are accepted instead of reviewed, and reviewed instead of rejected. This does not
apply to large amounts, or if a signal such as their email address has a block or a chargeback.</p>${markFields('allow', 'Allow', typed)}`
}

function markFields(kind: MarkKind, button: string, typed: Form | undefined): Html {
  return html`${noteField(`Why do you ${kind}?`, typed?.('note'))}
${daysField(kind, 'Days', typed?.('days'))}
<div class="row"><button name="mark" value="${kind}">${button}</button></div>`
}
