/** The stored types of a batch operation. */
import type { Address } from '../../actors/address.js'
import type { Where } from '../../actors/attributes.js'
import type { BatchOrder } from '../../actors/command.js'
import type { ActorStatus } from '../../actors/logic.js'

/** Selects the target actors. */
export interface BatchQuery {
  readonly type: string
  readonly state?: string
  readonly tag?: string
  /** Default: `active`, since ended actors accept no orders. */
  readonly status?: ActorStatus
  readonly version?: string
  readonly quarantined?: boolean
  /** Defaults to true for a `retry` order. */
  readonly retrying?: boolean
  readonly idleMs?: number
  readonly where?: Where
}

export type { BatchOrder }

export interface BatchCounts {
  /** Actors found so far. */
  matched: number
  applied: number
  /** Actors that no longer matched when their turn came. */
  skipped: number
  /** Actors that refused the order, had no transition for it, or were unreachable. */
  failed: number
}

export interface BatchContext extends BatchCounts {
  /** The reason for the most recent failure. */
  failure?: string
}

/** As stored: `skipped` is there from the first page that is checked. */
export type StoredCounts = Omit<BatchContext, 'skipped'> & { skipped?: number }

export interface BatchInput {
  readonly query: BatchQuery
  readonly order: BatchOrder
  /** Where to resume after `continueAsNew`. */
  readonly position?: {
    /** Start time of the batch, from which `idleMs` is measured. */
    readonly now: number
    readonly after: Address
    readonly counts: StoredCounts
  }
}

export interface FindRequest {
  readonly query: BatchQuery
  readonly now: number
  readonly after?: Address
  readonly limit: number
}

/**
 * Addresses in order. A bare list is the form before format 5, after which the batch stores neither `onlyIf` nor
 * `skipped: 0`. The form of the recorded result decides, so that a replay does the same.
 */
export type FindReply = readonly Address[] | { readonly actors: readonly Address[] }

export interface ApplyRequest {
  /** Key of the batch. */
  readonly batch: string
  readonly actors: readonly Address[]
  readonly order: BatchOrder
  /** What each actor must still match in the step that applies the order. */
  readonly onlyIf?: Pick<FindRequest, 'query' | 'now'>
}

export interface ApplyReply {
  readonly applied: number
  /** Absent if the actors were not checked. */
  readonly skipped?: number
  readonly failed: number
  readonly failure?: string
}

/** The operations that a batch needs from the runtime. */
export interface BatchReach {
  find(request: FindRequest): Promise<FindReply>
  /** Throws for a retry while actors are unreachable. In the last attempt they count as failed instead. */
  apply(
    request: ApplyRequest,
    attempt: { readonly isRepeat: boolean; readonly isLast: boolean; readonly signal: AbortSignal },
  ): Promise<ApplyReply>
}
