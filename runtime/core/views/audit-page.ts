/** The verb `audit` on one journal, with or without a runtime. */

import type { AuditView } from '#actors/contract/audit.ts'
import type { Input } from '#actors/contract/contract.ts'
import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { addressOf } from '#actors/model/address.ts'
import { auditKeyOf } from '#actors/model/audit.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal } from '#actors/ports/journal.ts'

/** @throws InvalidEventError for a key without a type, or an invalid `after` */
export function auditPage(
  { type, key, by, after, limit }: Input<'audit'>,
  { journal, clock, limits }: { readonly journal: Journal; readonly clock: Clock; readonly limits: Limits },
): AuditView[] {
  if (key !== undefined && type === undefined)
    throw new InvalidEventError('audit', "'type' together with 'key'", `only the key '${key}'`)
  // The id of a record begins with its time, in 14 digits.
  if (after !== undefined && !/^\d{14}-/.test(after))
    throw new InvalidEventError('audit', "the id of a record as 'after'", `'${after}'`)
  const records = journal.audit({
    ...(key === undefined ? { type } : { actor: auditKeyOf(addressOf(type!, key)) }),
    caller: by,
    // The list begins with the newest record, so the next page has the records before that id.
    before: after,
    since: clock.now() - limits.auditRetainMs,
    limit: Math.min(limit ?? limits.pageRowsMax, limits.pageRowsMax),
  })
  // `actor` is a hash of the address. It is shown only for an erasure, whose record must not have the key itself.
  return records.map(({ actor, ...view }) =>
    view.operation === 'erase' ? { ...view, actorHash: actor } : view,
  )
}
