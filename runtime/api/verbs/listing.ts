/**
 * Lists and counts root actors. An unknown type is an error, so that a misspelled one is not taken for a type without actors.
 */

import type { Input } from '#actors/contract/contract.ts'
import type { ListedView } from '#actors/contract/views.ts'
import { InvalidEventError, NoActorsOfTypeError, UnknownTypeError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { typeOf } from '#actors/model/address.ts'
import { whereProblem } from '#actors/model/attributes.ts'
import { A_GROUPED_FIELD, type GroupCount, isGroupedField } from '#actors/model/group-counts.ts'
import { isAmong, orderOf, startBounds } from '#actors/model/list.ts'
import { kindOfProblem } from '#actors/model/problem.ts'
import { choiceFields, hasFields } from '#actors/options/field-checks.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal, ListedActor, ListFilter, TimeSliced } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import { renamedValue } from '#machines/index.ts'
import { type Bindings, renamedStatesOf } from '#runtime/core/engine/index.ts'
import { listedView } from '#runtime/core/views/views.ts'
import { rootsWithProblem } from './problem-roots.ts'
import { countingByWithAgents, countingWithAgents, listingWithAgents } from './waiting-agents.ts'

type Filter = Omit<Input<'list'>, 'after' | 'limit' | 'orderBy' | 'order' | 'problem'>

export interface ListingDeps {
  readonly journal: Journal
  readonly clock: Clock
  readonly limits: Limits
  /** Undefined without definitions. */
  readonly bindings: Bindings | undefined
  /** Runs all time slices, yielding to other work between them. */
  scan<Result>(slices: TimeSliced<Result>): Promise<Result>
  /** Lets other work run, if there is any. */
  turn?(): Promise<void>
}

/**
 * Returns one page of a list.
 * @throws UnknownTypeError, NoActorsOfTypeError, InvalidEventError for invalid conditions
 */
export async function listed(
  { after, limit, problem, ...filter }: Input<'list'>,
  deps: ListingDeps,
): Promise<readonly ListedView[]> {
  assertKnownType(filter, deps)
  const order = orderOf(filter, after)
  if (filter.orderBy !== undefined && filter.type === undefined)
    throw new InvalidEventError("'orderBy'", `the type that has '${order!.attribute}'`, 'no type')
  if (problem !== undefined) {
    // This call only refuses a malformed id.
    kindOfProblem(problem)
    if (order !== undefined)
      throw new InvalidEventError("'problem'", 'a list in the order of addresses', 'another order')
  }
  const { pageRowsMax } = deps.limits
  const rows = Math.min(limit ?? pageRowsMax, pageRowsMax)
  const query = { ...rootsOf(filter, deps), after, withTimes: true, limit: rows }
  // Otherwise a reader of many pages would block all other work.
  if (after !== undefined) await deps.turn?.()
  const found = await deps.scan(
    problem === undefined
      ? listingWithAgents(query, deps.journal)
      : rootsWithProblem(problem, query, deps.journal),
  )
  return found
    .map(actor => withPresentNames(actor, query))
    .map(actor =>
      // A suspension is stored as a kind of quarantine, and only the record tells the two apart.
      actor.quarantined && deps.journal.read(actor.address)?.record.quarantine?.suspension
        ? { ...listedView(actor), suspended: true }
        : listedView(actor),
    )
}

/** The index may still have an idle actor under the old name of a renamed state. */
function withPresentNames(actor: ListedActor, { renamedStates }: ListFilter): ListedActor {
  const renamed = renamedStates?.[`${typeOf(actor.address)}@${actor.version}`]
  if (renamed === undefined || actor.status !== 'active') return actor
  const rename = (path: readonly string[]) =>
    Object.hasOwn(renamed, path.join('.')) ? renamed[path.join('.')]!.split('.') : path
  return { ...actor, value: renamedValue(actor.value, rename) }
}

/**
 * Counts the matching actors. A count by type, status and version alone needs no scan, since the journal keeps those.
 * @throws as `listed`
 */
export async function counted({ upTo, ...filter }: Input<'count'>, deps: ListingDeps): Promise<number> {
  assertKnownType(filter, deps)
  const { journal } = deps
  const { type, status, version, ...rest } = filter
  if (Object.values(rest).some(value => value !== undefined))
    return deps.scan(countingWithAgents(rootsOf(filter, deps), journal, upTo))
  const count = journal
    .counts()
    .filter(
      count =>
        (type ?? count.type) === count.type &&
        isAmong(status, count.status) &&
        (version ?? count.version) === count.version,
    )
    .reduce((sum, { count }) => sum + count, 0)
  return Math.min(count, upTo ?? count)
}

/** @throws as `listed`, and InvalidEventError for more groups than a page has rows */
export async function countedBy(
  { groupBy, ...filter }: Input<'countBy'>,
  deps: ListingDeps,
): Promise<readonly GroupCount[]> {
  assertKnownType(filter, deps)
  if (!isGroupedField(groupBy)) throw new InvalidEventError("'groupBy'", A_GROUPED_FIELD, `'${groupBy}'`)
  return deps.scan(
    countingByWithAgents(rootsOf(filter, deps), groupBy, deps.limits.pageRowsMax, deps.journal),
  )
}

const hasValidChoices = hasFields({}, choiceFields)

/**
 * Checks that the type of a query is known, and that its conditions are valid.
 * @throws as `listed`
 */
export function assertKnownType(
  { type, where, prefix, state, tag, status }: Filter,
  { journal, bindings }: ListingDeps,
): void {
  const invalid = hasValidChoices({ state, tag, status })
  if (invalid !== undefined) throw new InvalidEventError(type ?? 'actors', 'a valid query', `that ${invalid}`)
  if (prefix?.isWellFormed() === false)
    throw new InvalidEventError("'prefix'", 'well-formed Unicode', 'a lone surrogate')
  const problem = where === undefined ? undefined : whereProblem(where)
  if (problem !== undefined) throw new InvalidEventError("'where'", problem, JSON.stringify(where))
  if (type === undefined || bindings?.has(type) === true) return
  const found = new Set(journal.counts().map(count => count.type))
  if (found.has(type)) return
  if (bindings === undefined) throw new NoActorsOfTypeError(type, [...found])
  throw new UnknownTypeError(type, [...new Set([...bindings.types, ...found])])
}

/** Converts a request's filter to a journal's filter of roots. Ages become points in time. */
function rootsOf(
  { idleMs, olderThanMs, newerThanMs, ...same }: Filter,
  { clock, bindings }: ListingDeps,
): ListFilter {
  const now = clock.now()
  const idleSince = idleMs === undefined ? undefined : now - idleMs
  const renamedStates = bindings && renamedStatesOf(bindings)
  return {
    ...same,
    ...defined({ renamedStates }),
    ...startBounds({ olderThanMs, newerThanMs }, now),
    idleSince,
    roots: true,
  }
}
