/** Checks the queries that programs give to `list`, `page` and `count`, and turns them into the requests of verbs. */

import type { Input } from '#actors/contract/contract.ts'
import type { PageView } from '#actors/contract/views.ts'
import { InvalidEventError } from '#actors/errors/errors.ts'
import { withComparableTimes } from '#actors/model/attributes.ts'
import { orderOf } from '#actors/model/list.ts'
import { withMs } from '#actors/options/duration.ts'
import { type Check, filterFields, hasFields, isOneOf, isString } from '#actors/options/field-checks.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import { defined } from '#actors/util/defined.ts'
import type { Listed } from '#runtime/core/handle/query-types.ts'

const isAnything: Check = () => undefined
const isRowCount: Check = limit =>
  Number.isSafeInteger(limit) && (limit as number) > 0 ? undefined : 'must be a positive integer'

const listFields = {
  ...filterFields,
  orderBy: isString,
  order: isString,
  complete: isOneOf(true, false),
  limit: isAnything,
}

/** The options of each method. `count` takes the query of a list too, and ignores its order and its limit. */
const FIELDS = {
  list: listFields,
  page: {
    ...listFields,
    limit: isRowCount,
    cursor: (cursor: unknown) => isString(cursor ?? ''),
    select: isString,
    argument: isAnything,
  },
  count: { ...listFields, groupBy: isString },
}

const USE_A_CURSOR = "for a later page, call 'page' with the 'cursor' of the previous one"

function checksOf(method: keyof typeof FIELDS) {
  const names = Object.fromEntries(Object.keys(FIELDS[method]).map(name => [name, true]))
  const refused = Object.fromEntries(['after', 'offset', 'skip', 'cursor'].map(name => [name, USE_A_CURSOR]))
  return {
    names: new OptionNames<never>(method, names as never, { refused, others: 'refuse' }),
    isValid: hasFields({}, FIELDS[method]),
  }
}

const CHECKS = { list: checksOf('list'), page: checksOf('page'), count: checksOf('count') }

type Request = Input<'page'> & {
  readonly type: string
  readonly groupBy?: string
  readonly complete?: boolean
}

/** @throws PerdureError `InvalidEvent` for an unknown option or an invalid value */
export function requestOf(method: keyof typeof FIELDS, type: string, query: object): Request {
  CHECKS[method].names.assertForCall(query, type)
  const problem = CHECKS[method].isValid(query)
  if (problem !== undefined) throw new InvalidEventError(type, 'a valid query', `that ${problem}`)
  const given = withMs(query) as Request
  orderOf(given)
  // The verbs take whole milliseconds.
  const [olderThanMs, newerThanMs] = [given.olderThanMs, given.newerThanMs].map(ms => ms && Math.round(ms))
  const where = withComparableTimes(given.where)
  return {
    ...defined({ ...given, olderThanMs, newerThanMs, where, cursor: given.cursor || undefined }),
    type,
  }
}

export function listedOf<Found>(row: PageView['rows'][number]): Listed<Found> {
  const { id, key, version, value, seq, startedAt, enteredAt, selected } = row
  const attributes = { ...row.attributes, ...row.temporalAttributes } as Found
  return { id, key, version, value, seq, ...defined({ startedAt, enteredAt, selected }), attributes }
}
