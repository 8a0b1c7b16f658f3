/** Chooses the fraud model: a trained one, the shop's own, or the bundled one. */
import type { Services } from 'perdure'
import type { z } from 'zod'
import { inputsOf } from '../../actors/fraud/curves.ts'
import type { Settings } from '../settings.ts'
import type { Verdict } from './answers.ts'
import type { Call, Log } from './protect.ts'
import { scorerOf } from './trained-model.ts'

/** Returns undefined if only the bundled model is to score. */
export function chooseFraudModel(
  settings: Settings,
  log: Log,
  ownScore: Call<z.infer<typeof Verdict>> | undefined,
): Services['score'] {
  if (ownScore && settings.FRAUD_MODEL)
    throw new Error('either set FRAUD_MODEL, or bring a model of your own, but not both')
  const score: Services['score'] = settings.FRAUD_MODEL
    ? scorerOf(settings.FRAUD_MODEL, log, settings.FRAUD_BUNDLED)
    : ownScore && ((facts, stop) => ownScore({ ...facts, inputs: inputsOf(facts) }, stop))
  if (!score && settings.FRAUD_BUNDLED === false)
    throw new Error('FRAUD_BUNDLED=off leaves no fraud model: set FRAUD_MODEL, or remove that setting')
  if (!score)
    log(
      'The bundled fraud model scores the orders: set FRAUD_MODEL or FRAUD_URL, or export score from PROVIDERS.',
    )
  return score
}
