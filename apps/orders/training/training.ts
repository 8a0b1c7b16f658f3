/** A new model, with what it was made from. */
import type { TrainedModel } from '../actors/fraud/curves.ts'
import type { Example, Examples } from './examples.ts'
import type { Options } from './options.ts'

export interface Training {
  readonly options: Options
  readonly examples: Examples
  /** The orders to train on. */
  readonly earlier: readonly Example[]
  /** The orders after those, to test on. */
  readonly later: readonly Example[]
  /** The model to compare with, if --present or FRAUD_MODEL names its file. */
  readonly present: TrainedModel | undefined
  readonly model: TrainedModel
  /**
   * The model as it is tested. It differs from `model` in its `reviewFrom`, which is chosen from the week before the
   * test.
   */
  readonly tested: TrainedModel
  /** The path of the model's file. */
  readonly out: string
}
