/** Loads a fraud model that `npm run train` has written, and scores orders with it. */
import { readFileSync } from 'node:fs'
import type { Services } from 'perdure'
import { z } from 'zod'
import { inputsOf, scoreCurves, type TrainedModel } from '../../actors/fraud/curves.ts'
import { scoreBundled } from '../../actors/fraud/models.ts'
import { stricter } from '../../actors/fraud/scoring.ts'
import { issuesOf } from '../common/issues.ts'

const Curve = z
  .object({ input: z.string(), x: z.array(z.number()).min(2), y: z.array(z.number()) })
  .refine(({ x, y }) => x.length === y.length, 'expected a y for each x')
  .refine(({ x }) => x.every((value, index) => index === 0 || value > x[index - 1]!), 'expected x to ascend')

const Categories = z.object({
  input: z.string(),
  weights: z.array(z.tuple([z.string(), z.number()])),
  other: z.number(),
  missing: z.number(),
})

const Model = z
  .object({
    name: z.string().min(1).max(200),
    reviewFrom: z.number().min(0),
    rejectFrom: z.number(),
    bias: z.number(),
    curves: z.array(Curve),
    categories: z.array(Categories).optional(),
    trainedOn: z.literal('file').optional().catch(undefined),
    trainedUntil: z.string().optional(),
  })
  .refine(
    ({ reviewFrom, rejectFrom }) => reviewFrom <= rejectFrom,
    'expected reviewFrom to be at most rejectFrom',
  )

/**
 * Returns a function that scores with the model in this file. The stricter of its verdict and the bundled model's
 * counts, since a model knows only the fraud that it was trained on.
 * @param withBundled false lets the trained model decide alone
 */
export function scorerOf(path: string, log: (line: string) => void, withBundled = true): Services['score'] {
  const model = readModel(path)
  log(`The fraud model ${model.name} scores the orders${withBundled ? '' : ', without the bundled one'}.`)
  return async facts => {
    const verdict = scoreCurves(model, inputsOf(facts))
    return withBundled ? stricter(verdict, scoreBundled(facts)) : verdict
  }
}

/** @throws if the file is missing, or is no such model */
export function readModel(path: string): TrainedModel {
  try {
    return Model.parse(JSON.parse(readFileSync(path, 'utf8').trim()))
  } catch (error) {
    const cause = error instanceof z.ZodError ? issuesOf(error) : (error as Error).message
    throw new Error(`${path} is no fraud model that 'npm run train' has written: ${cause}`)
  }
}
