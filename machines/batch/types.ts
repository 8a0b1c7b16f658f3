/** The stored types of a batch operation. */
import type { Address } from '../../actors/address.js'
import type { Where } from '../../actors/attributes.js'
import type { ActorEvent } from '../../actors/command.js'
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

/** The operation to apply to each actor. */
export type BatchOrder =
  | { readonly send: ActorEvent }
  | { readonly terminate: string }
  /** Retries the actor's failed activities now. */
  | { readonly retry: true }
  /** Move it to the newest version. */
  | { readonly upgrade: true }

export interface BatchCounts {
  /** Actors found so far. */
  matched: number
  applied: number
  /** Actors that refused the order, had no transition for it, or were unreachable. */
  failed: number
}

export interface BatchContext extends BatchCounts {
  /** The reason for the most recent failure. */
  failure?: string
}

export interface BatchInput {
  readonly query: BatchQuery
  readonly order: BatchOrder
  /** Where to resume after `continueAsNew`. */
  readonly position?: {
    /** Start time of the batch, from which `idleMs` is measured. */
    readonly now: number
    readonly after: Address
    readonly counts: BatchContext
  }
}

export interface FindRequest {
  readonly query: BatchQuery
  readonly now: number
  readonly after?: Address
  readonly limit: number
}

export interface ApplyRequest {
  /** Key of the batch. */
  readonly batch: string
  readonly actors: readonly Address[]
  readonly order: BatchOrder
}

export interface ApplyReply {
  readonly applied: number
  readonly failed: number
  readonly failure?: string
}

/** The operations that a batch needs from the runtime. */
export interface BatchReach {
  /** In address order. */
  find(request: FindRequest): Promise<readonly Address[]>
  /** Throws for a retry while actors are unreachable. In the last attempt they count as failed instead. */
  apply(
    request: ApplyRequest,
    attempt: { readonly isLast: boolean; readonly signal: AbortSignal },
  ): Promise<ApplyReply>
}
