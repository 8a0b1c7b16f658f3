/** Shows the verdict of the fraud check, in the list of cases and on an order's page. */
import { html } from 'hono/html'
import type { Mark } from '../../actors/fraud/marks.js'
import { explainUnderpayment, reasonInWords } from '../../actors/fraud/reasons.js'
import { isRule } from '../../actors/fraud/rules.js'
import type { FraudVerdict, Reason } from '../../actors/fraud/scoring.js'
import { explainAllowance } from './allowance.js'
import type { FullFile } from './history.js'
import { type Html, section } from './layout.js'

const verdictWords = { accept: 'accepted it', review: 'asked for a review', reject: 'rejected it' }

/** From this risk on, the model's strongest reason says more about a large order than its amount does. */
const notableRisk = 0.2

/** The risk and the main reason, for a cell of the list. */
export function riskCell(verdict: FraudVerdict | undefined): Html | undefined {
  if (verdict === undefined) return undefined
  if (explainUnderpayment(verdict)) return html`Underpaid`
  // Even an ordinary order has reasons, but they have had no effect.
  if (verdict.decision === 'accept') return html`${riskInWords(verdict)}`
  const [main] = rankReasons(verdict)
  return html`<strong>${riskInWords(verdict)}</strong>${main && html`<p>${reasonInWords(main)}</p>`}`
}

/** @param customerMark the customer's present mark, even if it has expired */
export function riskSection(file: FullFile, customerMark: Mark | undefined): Html | undefined {
  const verdict = file.order?.context.verdict
  if (verdict === undefined) return undefined
  const explanation = explainAllowance(file, customerMark)
  const allowance = explanation && html`<p><strong>${explanation}</strong></p>`
  const underpayment = explainUnderpayment(verdict)
  if (underpayment) return section('Rejected as underpaid', html`<p>${underpayment}.</p>${allowance}`)

  const reasons = rankReasons(verdict).map(reason => html`<li>${reasonInWords(reason)}</li>`)
  return section(
    `Risk of fraud: ${riskInWords(verdict)}`,
    html`<p>The fraud check ${file.purchase?.intake?.isShadow ? 'would have' : 'has'} ${verdictWords[verdict.decision]}.</p>
${reasons.length > 0 && html`<ul>${reasons}</ul>`}
${allowance}`,
  )
}

function riskInWords({ probability }: FraudVerdict): string {
  return probability < 0.005 ? 'under 1 %' : `${Math.round(100 * probability)} %`
}

/**
 * Puts first the reason that tells a reviewer most. A verdict lists the strongest rule first instead, so a large order
 * with a stolen card would look like any large order.
 */
function rankReasons({ reasons, probability }: FraudVerdict): Reason[] {
  const rules = reasons.filter(isRule)
  const large = rules.filter(({ signal }) => signal === 'largeAmount')
  const allowed = rules.filter(({ signal }) => signal === 'allowedCustomer')
  const suspicions = rules.filter(rule => !large.includes(rule) && !allowed.includes(rule))
  // A shop's own model may give its reasons in any order, and also those that speak for the order.
  const ofModel = reasons
    .filter(reason => !isRule(reason) && reason.weight >= 0)
    .sort((a, b) => b.weight - a.weight)
  const ahead = probability >= notableRisk ? 1 : 0
  return [...suspicions, ...ofModel.slice(0, ahead), ...large, ...ofModel.slice(ahead), ...allowed]
}
