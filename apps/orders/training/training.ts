/** A new model, with what it was made from. */
import type { TrainedModel } from '../actors/fraud/curves.js'
import type { Example, Examples } from './examples.js'
import type { Options } from './options.js'

export interface Training {
  readonly options: Options
  readonly examples: Examples
  readonly earlier: readonly Example[]
  readonly later: readonly Example[]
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
