/**
 * Evaluates `until` conditions, and detects waits that can never succeed. A condition is a name (`a.b`, `#tag` or
 * `done`), a list of names in JSON, of which any may match, or a predicate.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import {
  type ErrorValue,
  InvalidEventError,
  NeverReachedError,
  type PerdureError,
} from '#actors/errors/errors.ts'
import { stepFailed } from '#actors/errors/wire-error.ts'
import type { Address } from '#actors/model/address.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorSnapshot } from '#actors/model/logic.ts'
import { nearestFirst, nearMiss } from '#actors/util/similar-names.ts'
import { statePaths } from '#journal/index.ts'
import { type StateNames, stateNames } from '#machines/index.ts'
import type { ActorInstance } from './actor-instance.ts'

/** The snapshot fields that a condition reads. Some logics have no `value` or `tags`. */
type ConditionFields = Partial<Pick<ActorSnapshot, 'value' | 'tags'>> & Pick<ActorSnapshot, 'status'>

/** The source of valid state names. Actors on older versions may have other states. */
export type Versioned = Pick<Behavior, 'version' | 'kind' | 'logic'> & {
  readonly previous: readonly Versioned[]
}

/** A state that may be the actor's last. */
type Last = Pick<ConditionFields, 'status' | 'value'> & {
  readonly version: string
  readonly seq: number
  /** The error that ended the actor, if any. */
  readonly error?: unknown
  /** The error of a failed timer step, which left the actor in this state. */
  readonly failure?: ErrorValue | undefined
}

const LISTED_NAMES_MAX = 8
const ENDED = { done: 'it has ended', stopped: 'it was terminated' } as const
const NO_STATES: Pick<StateNames, 'paths' | 'tags'> = { paths: new Set(), tags: new Set() }
/** In a cluster, a list travels in a header, whose size NATS limits. */
const AWAITED_NAMES_MAX = 100

/** @throws InvalidEventError for a malformed condition. */
export function matchesUntil(actor: Address, until: string): (snapshot: ConditionFields) => boolean {
  const matchers = namesIn(actor, until).map(matchesName)
  return snapshot => matchers.some(matches => matches(snapshot))
}

/**
 * Returns the names of a list, or the single name.
 * @throws InvalidEventError for a malformed condition
 */
export function namesIn(actor: Address, until: string): readonly string[] {
  const names = listIn(actor, until) ?? [until]
  for (const name of names) assertName(actor, name)
  return names
}

/** Returns the names of a list, or undefined for a single name. */
function listIn(actor: Address, until: string): readonly string[] | undefined {
  if (typeof until !== 'string' || !until.startsWith('[')) return undefined
  let names: readonly unknown[]
  try {
    names = JSON.parse(until)
  } catch {
    // A state's name may begin with a bracket too.
    return undefined
  }
  if (names.length === 0 || names.length > AWAITED_NAMES_MAX)
    throw new InvalidEventError(actor, `'until' to list 1 to ${AWAITED_NAMES_MAX} states`, `${names.length}`)
  if (names.every(name => typeof name === 'string')) return names
  throw new InvalidEventError(actor, "'until' to list only strings", until)
}

function assertName(actor: Address, until: string): void {
  if (typeof until !== 'string' || until === '' || until === '#')
    throw new InvalidEventError(
      actor,
      "'until' to be a state path such as 'a.b', a '#tag' or 'done'",
      `'${until}'`,
    )
}

function matchesName(until: string): (snapshot: ConditionFields) => boolean {
  if (until.startsWith('#')) return ({ tags }) => tags?.has(until.slice(1)) === true
  return ({ value, status }) =>
    value === until || (until === 'done' && status !== 'active') || statePaths(value).includes(until)
}

/** @throws InvalidEventError, listing the valid states, if `until` names one that no version of the actor has. */
export function assertKnownState(actor: Address, until: string, of: Versioned): void {
  const versions = [of, ...of.previous]
  for (const name of namesIn(actor, until))
    if (!versions.some(version => mayHave(version, name)))
      throw new InvalidEventError(actor, `'until' as ${listStateNames(name, versions)}`, `'${name}'`)
}

/**
 * Explains that no version has the state or `#tag` of a filter; undefined if one may have it.
 *
 * @param maySuggest whether the explanation may name this state or `#tag`
 */
export function unknownStateProblem(
  name: string,
  of: Versioned,
  maySuggest: (known: string) => boolean,
): string | undefined {
  const versions = [of, ...of.previous]
  if (versions.some(version => mayHaveState(version, name))) return undefined
  if (name === 'done') return "has no state 'done': use 'status' to find the actors that have ended"
  const nearest = nearMiss(name, [...stateNamesIn(versions)].filter(maySuggest))
  return `has no state or tag '${name}'${nearest === undefined ? '' : `; did you mean '${nearest}'?`}`
}

/** The source of a child's state names, which only its shard knows. */
export function versionedChild({ record, binding }: ActorInstance): Versioned {
  return { version: record.version, kind: 'machine', logic: binding.logic, previous: [] }
}

/**
 * Returns the error that ends a wait if no later state can match, given that the present one does not.
 *
 * @param until the condition, or undefined for a predicate
 * @param of the actor's definition, if available
 * @param commandId the command that came with the wait, which has been applied
 */
export function unreachableError(
  actor: Address,
  until: string | undefined,
  { status, value, version, seq, error, failure }: Last,
  of: Versioned | undefined,
  commandId?: string,
): PerdureError | undefined {
  const never = (why: string) => new NeverReachedError(actor, until, why, { status, value, commandId })
  if (failure !== undefined) return stepFailed(actor, seq, failure)
  if (status === 'error') return stepFailed(actor, seq, toErrorValue(error))
  if (status !== 'active') return never(`${ENDED[status]}${inState(value)}`)
  if (until === undefined || of === undefined) return undefined
  const own = of.version === version ? of : of.previous.find(older => older.version === version)
  if (own === undefined || namesIn(actor, until).some(name => mayHave(own, name))) return undefined
  return never(`it runs version '${version}', which has ${listStateNames(until, [own])}`)
}

function inState(value: unknown): string {
  const paths = statePaths(value)
  return paths.length === 0 ? '' : ` in state '${paths.at(-1)}'`
}

function mayHave(version: Versioned, until: string): boolean {
  return until === 'done' || mayHaveState(version, until)
}

function mayHaveState(version: Versioned, name: string): boolean {
  // The events that a workflow waits for are not known statically.
  if (version.kind === 'workflow' && (name === 'done' || name.startsWith('#'))) return true
  // Nor are the names of its inline steps.
  if (version.logic.hasUndeclaredSteps === true) return true
  const names = namesOf(version)
  if (names === undefined) return true
  return name.startsWith('#') ? names.tags.has(name.slice(1)) : names.paths.has(name)
}

/** Returns the state paths and tags of a version, or undefined if they are not known statically. */
function namesOf({ kind, logic }: Versioned): Pick<StateNames, 'paths' | 'tags'> | undefined {
  return stateNames(logic) ?? (kind === 'store' ? NO_STATES : undefined)
}

function stateNamesIn(versions: readonly Versioned[]): Set<string> {
  const all = new Set<string>()
  for (const { paths, tags } of versions.flatMap(version => namesOf(version) ?? [])) {
    for (const path of paths) all.add(path)
    for (const tag of tags) all.add(`#${tag}`)
  }
  return all
}

/** Lists the names most similar to `until` first. */
function listStateNames(until: string, versions: readonly Versioned[]): string {
  const all = stateNamesIn(versions).add('done')
  const listed = nearestFirst(until, all)
    .slice(0, LISTED_NAMES_MAX)
    .map(name => `'${name}'`)
  const more = all.size - listed.length
  const [only] = listed
  if (all.size === 1) return `${only}: it has no states`
  return `one of ${listed.join(', ')}${more === 0 ? '' : ` or ${more} others`}`
}
