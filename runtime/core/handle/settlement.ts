/** Checks and copies a request to settle a call, at its client and again at its runtime. */

import { inspect } from 'node:util'
import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import { type CallName, SETTLED_AS, type Settlement } from '#actors/model/settlement.ts'
import { defined } from '#actors/util/defined.ts'
import { admitPayload, admitReason } from './admission.ts'

/** @throws InvalidEventError, TooLargeError */
export function admitSettlement(
  address: Address,
  given: CallName & Settlement,
  limits: Limits,
): CallName & Settlement {
  const { call, as, item, since } = given
  const invalid = (expected: string, found: unknown) =>
    new InvalidEventError(address, expected, inspect(found, { depth: -1, maxStringLength: 40 }))
  if (typeof call !== 'string' || call === '') throw invalid('the id of a pending call', call)
  if (!SETTLED_AS.includes(as)) throw invalid(`one of ${SETTLED_AS.join(', ')} for 'as'`, as)
  if (item !== undefined && !(Number.isSafeInteger(item) && item >= 0))
    throw invalid("an index as 'item'", item)
  if (since !== undefined && !Number.isFinite(since)) throw invalid("a time as 'since'", since)
  if (given.result !== undefined && as !== 'done') throw invalid("a 'result' only with 'done'", as)
  const reason = admitReason(address, given.reason, limits)
  const result = admitPayload(address, 'a result', given.result, limits)
  return { call, as, reason, ...defined({ item, since, result }) }
}
