/** What a batch is made of, as it is stored. */
import type { Address } from '../../actors/address.js'
import type { Where } from '../../actors/attributes.js'
import type { ActorEvent } from '../../actors/command.js'
import type { ActorStatus } from '../../actors/logic.js'

/** The actors it is for. */
export interface BatchQuery {
  readonly type: string
  readonly state?: string
  readonly tag?: string
  /** Active ones when absent: others take no order. */
  readonly status?: ActorStatus
  readonly version?: string
  readonly quarantined?: boolean
  /** True when absent and the order is to retry. */
  readonly retrying?: boolean
  readonly idleMs?: number
  readonly where?: Where
}

/** What each of them is given. */
export type BatchOrder =
  | { readonly send: ActorEvent }
  | { readonly terminate: string }
  /** Begin the next attempt of its failed activities now. */
  | { readonly retry: true }
  /** Move it to the newest version. */
  | { readonly upgrade: true }

export interface BatchCounts {
  /** Actors that were found up to now. */
  matched: number
  applied: number
  /** They refused it, had no transition for it, or could not be reached. */
  failed: number
}

export interface BatchContext extends BatchCounts {
  /** Why the last one that failed did. */
  failure?: string
}

export interface BatchInput {
  readonly query: BatchQuery
  readonly order: BatchOrder
  /** Where it goes on with no recorded steps. */
  readonly position?: {
    /** When the batch began: `idleMs` counts back from there. */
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

/** How a batch reaches other actors. */
export interface BatchReach {
  /** In address order. */
  find(request: FindRequest): Promise<readonly Address[]>
  /** Throws while actors cannot be reached, to be called again; in the last attempt they count as failed. */
  apply(
    request: ApplyRequest,
    attempt: { readonly isLast: boolean; readonly signal: AbortSignal },
  ): Promise<ApplyReply>
}
