/** The data of one upgrade of a machine, which the modules that carry it out share. */

import type { OldActor } from '#actors/model/definition.ts'
import type { ActorLogic, StepContext } from '#actors/model/logic.ts'
import type { AnyStateNode } from '../interpreter/types.ts'

/** The active states of one version. */
export interface Side {
  readonly logic: ActorLogic
  readonly nodes: readonly AnyStateNode[]
}

export interface Change {
  readonly from: Side
  readonly to: Side
  readonly record: OldActor['record']
  /** The context that `migrate` has returned. */
  readonly context: object
  readonly step: StepContext
  /** Collects the new id of each paired `invoke` and `after`, by its old id. */
  readonly ids: Map<string, string>
}
