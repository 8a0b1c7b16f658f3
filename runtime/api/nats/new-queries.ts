/**
 * Refuses the queries that a member of release 2.0 cannot answer. Given a list of values, such a member finds no
 * actor, or fails with an internal error, and it has no verb `countBy`. So a newer member marks its replies to these
 * queries.
 *
 * Until 3.1: no member of 2.0 runs after that, so this module can go.
 */

import { decodeReceived } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { hasSeveralValues, type ListFilter } from '#actors/model/list.ts'

interface Reply {
  readonly ok?: boolean
  readonly isUnderstood?: true
  readonly error?: { readonly message?: string }
}

const ERROR_OF_20 = /'countBy'|failed with an internal error/

export function isNewQuery(verb: string, input: unknown): boolean {
  return (
    verb === 'countBy' ||
    ((verb === 'list' || verb === 'count') && hasSeveralValues((input ?? {}) as ListFilter))
  )
}

/** @throws UnavailableError if the reply is that of a member of 2.0 */
export function assertUnderstood(bytes: Uint8Array, shard: number): void {
  const { ok, isUnderstood, error } = decodeReceived(bytes) as Reply
  if (isUnderstood) return
  // An error that has arisen before the request reached its shard has no mark either.
  if (!ok && !ERROR_OF_20.test(error?.message ?? '')) return
  throw new UnavailableError(
    `the owner of shard ${shard} runs Perdure 2.0, which can neither group a count nor search for several states, tags or statuses: upgrade all members first`,
    undefined,
    false,
  )
}
