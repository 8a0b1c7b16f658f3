/**
 * Serves the pages and counts of callers whose grant has `where`, such as a customer who may list only her own orders.
 *
 * Invariants: the grant's conditions are part of every query, so no row, count or cursor tells of another actor. A
 * caller may search only by what the grant shows, since a filter or an order would reveal a hidden value too.
 */

import type { Api, Input, VerbName } from '#actors/contract/contract.ts'
import type { PageView } from '#actors/contract/views.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { AccessError } from '#actors/errors/wire-error.ts'
import { type Attributes, whereProblem, withComparableTimes } from '#actors/model/attributes.ts'
import { fieldOfAttribute } from '#actors/model/group-counts.ts'
import { defined } from '#actors/util/defined.ts'
import { GRANTED_WHERE } from '#runtime/core/views/redaction.ts'
import { type Grant, hasBlob, shownError } from './grants.ts'
import type { Permission } from './permissions.ts'

type Fields = Readonly<Record<string, unknown>>
type Search = Input<'page'> & Partial<Input<'countBy'>>

const VERBS: readonly VerbName[] = ['page', 'count', 'countBy']
/** The options that use only what every row shows, or that `assertSearchGranted` checks by their values. */
const OPEN_OPTIONS =
  'type prefix olderThanMs newerThanMs limit cursor upTo argument select where order orderBy groupBy'.split(
    ' ',
  )

/** Returns true if a grant with `where` can stand in for this permission. */
export function isSearchGrantable({ verb, type, key }: Permission): boolean {
  return (
    ['list', 'count', 'select'].includes(verb) && key === undefined && type?.startsWith('perdure:') === false
  )
}

/** @throws AccessError */
export function assertSearchGranted(
  { where: own = {}, shows = [], selectors = [] }: Grant,
  verb: VerbName,
  input: Search,
): void {
  const refuse = (what: string) => {
    throw new AccessError('Forbidden', `'${verb}' on '${input.type}': this caller is not granted ${what}`, {
      verb,
    })
  }
  if (!VERBS.includes(verb)) refuse("that verb, but may use 'page'")
  const { where = {}, order, orderBy, groupBy, select, argument } = input
  if (whereProblem(where) !== undefined) refuse("a malformed 'where'")
  const used = [
    ...Object.keys(input).filter(name => !OPEN_OPTIONS.includes(name)),
    ...Object.keys(where).map(fieldOfAttribute),
    orderBy === undefined ? undefined : fieldOfAttribute(orderBy.replace(/^-/, '')),
    order === 'longest' ? 'state' : undefined,
    groupBy,
  ]
  for (const name of used) if (name !== undefined && !shows.includes(name)) refuse(`a search by '${name}'`)
  for (const name of Object.keys(where))
    if (Object.hasOwn(own, name)) refuse(`a condition of its own on '${name}'`)
  if (select !== undefined && !selectors.includes(select)) refuse(`the selector '${select}'`)
  if (hasBlob(input.type!, argument)) refuse('to send blobs')
}

/** Runs a request that `assertSearchGranted` has admitted, and returns the fields of its response. */
export async function searchGranted(api: Api, grant: Grant, verb: VerbName, input: Search): Promise<Fields> {
  const own = withComparableTimes(grant.where)
  const where = { ...input.where, ...own }
  const query = { ...input, where, [GRANTED_WHERE]: own }
  try {
    if (verb === 'count') return { count: await api.count(query) }
    if (verb === 'countBy') return { groups: await api.countBy(query as Input<'countBy'>) }
    const { rows, cursor } = await api.page({ ...query, ...defined({ argument: grant.argument }) })
    return { granted: true, rows: rows.map(row => shownRow(row, grant)), ...defined({ cursor }) }
  } catch (error) {
    // An error about the query names no actor. Any other error may quote what a selector has read.
    const isAboutQuery =
      error instanceof PerdureError && error.code === 'InvalidEvent' && !error.actorId?.includes('/')
    throw isAboutQuery ? error : shownError(error, { address: input.type })
  }
}

function shownRow(row: PageView['rows'][number], { shows = [] }: Grant): Fields {
  const { id, key, startedAt, selected, value, enteredAt, tags, status, version } = row
  const shown = (attributes: Attributes = {}) =>
    Object.fromEntries(Object.entries(attributes).filter(([name]) => shows.includes(fieldOfAttribute(name))))
  return defined({
    id,
    key,
    startedAt,
    selected,
    ...(shows.includes('state') && { value, enteredAt }),
    ...(shows.includes('tag') && { tags }),
    ...(shows.includes('status') && { status }),
    ...(shows.includes('version') && { version }),
    attributes: shown(row.attributes),
    temporalAttributes: shown(row.temporalAttributes),
  })
}
