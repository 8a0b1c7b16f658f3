/** Explains why the allowance of a customer has not got their order accepted. The verdict itself does not say that. */
import type { Mark } from '../../actors/fraud/marks.ts'
import { isPersonal } from '../../actors/fraud/models.ts'
import { explainUnderpayment, signalInWords } from '../../actors/fraud/reasons.ts'
import type { FraudVerdict } from '../../actors/fraud/scoring.ts'
import type { FullFile, RecordedAnswers } from './history.ts'
import { timeText } from './layout.ts'

const allOf = new Intl.ListFormat('en')

/**
 * Returns undefined if the order was accepted, or if its customer has no allowance.
 * @param mark the customer's present mark, even if it has expired
 */
export function explainAllowance({ order, answers }: FullFile, mark: Mark | undefined): string | undefined {
  const verdict = order?.context.verdict
  if (verdict === undefined || verdict.decision === 'accept') return undefined
  // `answers.customer` is what the customer's profile said when the order was checked. If that had no allowance but the
  // profile has one now, the allowance had either expired or was given later.
  if (answers.customer?.mark === 'allow') return explainOverruled(verdict, answers)

  if (mark?.kind !== 'allow' || answers.customer === undefined) return undefined
  if (mark.until <= answers.customer.at)
    return `The customer’s allowance did not count, since it had expired on ${timeText(mark.until)}.`
  return 'The customer’s present allowance did not count, since it was given after this order was checked.'
}

/** The customer was allowed when the order was checked. This follows the precedence in actors/fraud/rules.ts. */
function explainOverruled(verdict: FraudVerdict, { signals }: RecordedAnswers): string {
  const didNotCount = (cause: string) => `The customer’s allowance did not count, since ${cause}.`
  if (explainUnderpayment(verdict)) return didNotCount('the order is underpaid')

  const blocked = signals.filter(({ mark }) => mark === 'block')
  if (blocked.length > 0) return didNotCount(`the staff had blocked this ${listNames(blocked)}`)

  const chargedBack = signals.filter(({ chargebacksMonth }) => chargebacksMonth > 0)
  if (chargedBack.length > 0) {
    const text = didNotCount(
      `an earlier order with this ${listNames(chargedBack)} has had a chargeback for fraud`,
    )
    return chargedBack.some(({ name }) => isPersonal(name))
      ? text
      : `${text} That order may have been a stranger’s.`
  }

  if (verdict.reasons.some(({ signal }) => signal === 'largeAmount'))
    return didNotCount('a person decides on every order of this amount')
  return 'Without the customer’s allowance, this order would have been rejected. An allowance turns a rejection into a review.'
}

function listNames(signals: RecordedAnswers['signals']): string {
  return allOf.format(signals.map(({ name }) => signalInWords(name)))
}
