/** The rules that overrule a model. The precedence is block, amount, allowance, earlier fraud, score. */
import type { Purchase } from '../order/facts.js'
import type { ProfileAnswers } from './marks.js'
import { isPersonal } from './models.js'
import type { FraudVerdict, Reason } from './scoring.js'

const ruleNames = /^(largeAmount|earlierFraud|allowedCustomer|blockedCustomer|\w+\.blocked)$/

/** Only a person may answer a review that has such a reason. */
export const isRule = ({ signal, weight }: Reason): boolean => weight === 0 && ruleNames.test(signal)

/** What a shadow run replies, which no rule may change. */
export function acceptWithoutRules({ probability, reasons, model }: FraudVerdict): FraudVerdict {
  return { decision: 'accept', probability, reasons: reasons.filter(reason => !isRule(reason)), model }
}

/** Applies the weakest rule first, so that the strongest decides. */
export function applyRules(
  scored: FraudVerdict,
  { intake }: Purchase,
  answers: ProfileAnswers,
): FraudVerdict {
  let verdict = scored
  function overrule(decision: FraudVerdict['decision'], signal: string): void {
    verdict = {
      ...verdict,
      decision,
      reasons: [{ signal, weight: 0 }, ...verdict.reasons],
      // Stored verdicts on large amounts must replay without it.
      ...(signal !== 'largeAmount' && { modelDecision: scored.decision }),
    }
  }
  const signals = Object.entries(answers.signals ?? {})
  const isAllowed = answers.mark === 'allow' && signals.every(([, one]) => one.chargebacksMonth === 0)

  if (answers.hasFraud && verdict.decision !== 'reject') overrule('review', 'earlierFraud')
  if (isAllowed && verdict.decision !== 'accept')
    overrule(verdict.decision === 'review' ? 'accept' : 'review', 'allowedCustomer')
  if (intake?.isLarge) overrule('review', 'largeAmount')
  // A block never helps an order, so one of a shared signal leaves a rejection as it is.
  for (const [name, { mark }] of signals)
    if (mark === 'block')
      overrule(isPersonal(name) || verdict.decision === 'reject' ? 'reject' : 'review', `${name}.blocked`)
  if (answers.mark === 'block') overrule('reject', 'blockedCustomer')
  return verdict
}
