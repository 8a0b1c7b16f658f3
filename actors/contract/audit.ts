/** The input and the response of the verb `audit`, and the response of the route `/caller`. */

import { CALLER_CHANNELS } from '../model/caller.ts'
import { type Described, described, integer, number, object, oneOf, type Role, string } from './schema.ts'

/** The `address` in the records of `pause` and `resume`. */
export const WHOLE_RUNTIME = 'perdure:runtime/all'

export const auditFilter = {
  type: described(string, 'Only operations on actors of this type.'),
  key: described(
    string,
    'With `type`: only operations on this actor and its children, even if it is erased.',
  ),
  by: described(string, 'Only operations of this caller.'),
}

export const AuditView = object(
  {
    id: string,
    /** Milliseconds since 1970. */
    at: number,
    operation: described(string, 'The name of the verb.'),
    via: oneOf(...CALLER_CHANNELS),
    type: string,
  },
  {
    caller: described(string, 'Absent if the caller was not identified.'),
    reason: string,
    address: described(string, 'Absent once the actor is erased.'),
    actorHash: described(string, 'Of an erasure: a hash of the address, by which a restore finds the actor.'),
    seq: described(integer, "The entry in the actor's history."),
    detail: described(string, 'Such as the type of an event, or the debts that were dropped.'),
  },
)
export type AuditView = Described<typeof AuditView>

export interface CallerView {
  /** Absent if the hook `authorize` has not named the caller. */
  readonly caller?: string
  readonly roles: readonly Role[]
  /** The types whose actors it may list, unless it may list all. */
  readonly types?: readonly string[]
}
