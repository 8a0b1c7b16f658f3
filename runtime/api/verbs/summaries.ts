/** The verbs that summarize many actors of one journal: `problems`, `problemMembers`, `states` and `suggest`. */

import type { Input } from '#actors/contract/contract.ts'
import type { ProblemMember, ProblemsReply, StateCount, Suggestions } from '#actors/contract/problems.ts'
import { shownOutput } from '#actors/contract/withheld-inputs.ts'
import { type ErrorValue, SetupError, type TracedErrorValue } from '#actors/errors/errors.ts'
import { ACTION_FAILED, isNotice } from '#actors/errors/notices.ts'
import { typeOf } from '#actors/model/address.ts'
import type { CallInDoubt } from '#actors/model/commit.ts'
import {
  causeOf,
  isInProblem,
  kindOfProblem,
  type Occurrence,
  readMemberPosition,
  UNBEGUN_WORK,
} from '#actors/model/problem.ts'
import { type ActorRecord, seenCallOf } from '#actors/model/record.ts'
import { seenOf } from '#actors/model/seen.ts'
import { SUGGESTIONS_DEFAULT } from '#actors/model/summaries.ts'
import { unbegunWorkError } from '#actors/model/work-mark.ts'
import type { Journal, TimeSliced } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import { errorOfEntry, retriedTasks } from '#journal/index.ts'
import { assertKnownType, type ListingDeps } from './listing.ts'
import { stuckGroups } from './system/shard-system.ts'

/** Messages and stacks are cut to these lengths. The whole error is in the entry or the dead letter. */
const MESSAGE_CHARS_MAX = 500
const STACK_CHARS_MAX = 3_000
/** Members whose errors one time slice reads. */
const SLICE_MEMBERS = 8

/**
 * Lists the problems. The type is checked only if there are none, since a dead letter may be for an unknown type.
 * @throws as `listed`
 */
export async function problemsOf({ type }: Input<'problems'>, deps: ListingDeps): Promise<ProblemsReply> {
  const { journal, scan } = deps
  const { problems, more } = await scan(journal.problems(type))
  if (problems.length === 0) assertKnownType({ type }, deps)
  const views = mapped(problems, ({ example, ...group }) => ({
    ...group,
    ...(group.kind === 'deadLetter' && isNotice(group) && { count: countInNotice(group, example, journal) }),
    example: memberView(group.id, example, journal, true),
  }))
  const consumerGroups = await scan(stuckGroups(journal, type))
  return { problems: await scan(views), more, ...(consumerGroups.length > 0 && { consumerGroups }) }
}

/** Only the newest actors have a notice. The last notice has the count of the trouble for all actors. */
function countInNotice(
  { count }: { readonly count: number },
  { letter }: Occurrence,
  journal: Journal,
): number {
  return Math.max(count, Object(journal.deadLetter(letter)?.error.details).count ?? 0)
}

/** @throws InvalidEventError for a malformed id */
export async function problemMembersOf(
  { id, type, after, limit, withCalls }: Input<'problemMembers'>,
  { journal, scan, limits: { pageRowsMax } }: ListingDeps,
): Promise<ProblemMember[]> {
  // This call only refuses a malformed id.
  kindOfProblem(id)
  const page = { after: readMemberPosition(after), limit: Math.min(limit ?? pageRowsMax, pageRowsMax) }
  const members = await scan(journal.problemMembers({ problem: id, ...page }))
  const wanted = members.filter(({ address }) => type === undefined || typeOf(address) === type)
  return scan(
    mapped(wanted, member => ({
      ...memberView(id, member, journal, false),
      ...(withCalls && seenIn(id, member, journal)),
    })),
  )
}

/** Returns what a decision on the member needs: its present state, and its calls that have the problem. */
function seenIn(
  id: string,
  { address, letter }: Occurrence,
  journal: Journal,
): Pick<ProblemMember, 'calls' | 'seen'> {
  if (letter !== '') {
    const stopped = journal.callInDoubt(letter)
    const calls = stopped ? [{ call: stopped.call.id, seen: stopped.command.outcome.status }] : []
    return { calls, seen: letter }
  }
  const record = journal.read(address)?.record
  if (record === undefined) return { calls: [] }
  const tasks = retriedTasks(record).filter(({ cause }) => isInProblem(cause, id))
  return { calls: tasks.map(({ invocation, index }) => seenCallOf(invocation, index)), seen: seenOf(record) }
}

/** @throws as `listed` */
export async function statesOf(
  { type, version, withTags }: Input<'states'>,
  deps: ListingDeps,
): Promise<readonly StateCount[]> {
  assertKnownType({ type }, deps)
  return deps.scan(deps.journal.states({ type, version, withTags }))
}

/** @throws as `listed` */
export async function suggestionsOf(
  { type, attribute, prefix = '', limit = SUGGESTIONS_DEFAULT }: Input<'suggest'>,
  deps: ListingDeps,
): Promise<Suggestions> {
  assertKnownType({ type, prefix }, deps)
  return deps.journal.suggestions({
    type,
    attribute,
    prefix,
    limit: Math.min(limit, deps.limits.pageRowsMax),
  })
}

function* mapped<Item, View>(items: readonly Item[], view: (item: Item) => View): TimeSliced<View[]> {
  const views: View[] = []
  for (const item of items) if (views.push(view(item)) % SLICE_MEMBERS === 0) yield
  return views
}

/**
 * Describes one member of the problem `id`.
 * @param withStack true for the example of a group, which shows more
 */
function memberView(id: string, member: Occurrence, journal: Journal, withStack: boolean): ProblemMember {
  const { address, lastAt: at, letter, seq } = member
  // A `seq` of 0 means that the entry with the error is not known. An empty `letter` means that the member is an actor.
  const view = { address, at, ...(seq > 0 && { seq }), ...(letter !== '' && { letter }) }
  try {
    const { error, ...details } = detailsOf(id, member, journal, withStack)
    if (error === undefined) return view
    const stack = withStack ? error.stack?.slice(0, STACK_CHARS_MAX) : undefined
    return { ...view, ...details, error: { ...shortened(error, withStack), ...defined({ stack }) } }
  } catch (error) {
    // The journal has reported the damage, which must not hide the other members.
    if (error instanceof SetupError && error.code === 'JournalCorrupt') return view
    throw error
  }
}

/**
 * Returns an error without its stack, and with its message cut.
 * @param withDetail whether to keep the HTTP status and the causes, which tell groups with the same message apart
 */
function shortened(error: TracedErrorValue, withDetail: boolean): TracedErrorValue {
  const { name, message, code, cause } = error
  const short = { name, message: message.slice(0, MESSAGE_CHARS_MAX), ...defined({ code }) }
  if (!withDetail) return short
  const statuses = Object.entries(error).filter(
    ([field, value]) => /^status(Code)?$/.test(field) && typeof value !== 'object',
  )
  return {
    ...short,
    ...Object.fromEntries(statuses),
    ...(typeof cause?.message === 'string' && { cause: shortened(cause, true) }),
  }
}

/**
 * Finds a member's error and, for a failing call, its attempt. The actor's record has the error without its stack. So
 * if the stack is wanted, or the actor has failed, the entry `seq` is tried first (`recorded`).
 */
function detailsOf(
  id: string,
  { address, letter, seq }: Occurrence,
  journal: Journal,
  withStack: boolean,
): Pick<ProblemMember, 'attempt' | 'dueAt' | 'inDoubt'> & { readonly error?: TracedErrorValue } {
  const kind = kindOfProblem(id)
  if (kind === 'deadLetter') return { error: errorOfLetter(letter, journal, withStack) }
  if (kind === 'inDoubt') {
    const listed = journal.callInDoubt(letter)
    return listed === undefined ? {} : { error: listed.error, inDoubt: inDoubtView(listed) }
  }
  const recorded = () => {
    const [entry] = seq > 0 ? journal.entries(address, seq - 1, 1) : []
    return entry?.seq === seq ? errorOfEntry(entry) : undefined
  }
  if (kind === 'failed') return { error: recorded() ?? errorOfRunning(id, journal.read(address)?.record) }
  const record = journal.read(address)?.record
  if (kind === 'suspended')
    return { error: (withStack && recorded()) || record?.quarantine?.suspension?.error }
  const task = record && retriedTasks(record).find(({ cause }) => isInProblem(cause, id))?.task
  if (task === undefined) return {}
  const { attempt, state, dueAt, error } = task
  return { attempt, ...(state === 'waiting' && { dueAt }), error: (withStack && recorded()) || error }
}

function inDoubtView({ command: { outcome }, call }: CallInDoubt): ProblemMember['inDoubt'] {
  const { id, input, isInputWithheld, idempotencyKey, lookupAt } = call
  const hasFailed = outcome.status === 'error' && outcome.error.code !== 'Stopped'
  return {
    call: id,
    hasSucceeded: outcome.status === 'done',
    ...(isInputWithheld ? { isInputWithheld } : defined({ input })),
    ...defined({ idempotencyKey }),
    ...(outcome.status === 'done' && defined({ result: shownOutput(outcome.output) })),
    ...(hasFailed && { error: shortened(outcome.error, false) }),
    ...(Number.isFinite(lookupAt) && { lookupAt }),
  }
}

/**
 * Returns a dead letter's error. Only the entry of the failed step has the stack, and that entry is found by bisection,
 * since an actor's positions grow with its `seq`.
 */
function errorOfLetter(id: string, journal: Journal, withStack: boolean): TracedErrorValue | undefined {
  const letter = journal.deadLetter(id)
  if (letter === undefined || !withStack) return letter?.error
  // A view has no details, so the error that the action has thrown is shown as the cause.
  if (letter.error.name === ACTION_FAILED)
    return { ...letter.error, cause: Object(letter.error.details).thrown }
  const { target, commandId } = letter.command
  let [low, high] = [0, journal.read(target)?.record.seq ?? 0]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const [entry] = journal.entries(target, middle, 1)
    if (entry !== undefined && entry.position < letter.position) low = middle + 1
    else high = middle
  }
  const [entry] = journal.entries(target, low, 1)
  return (entry?.command.commandId === commandId && entry.outcome === 'failed' && entry.error) || letter.error
}

/** Returns the error by which an actor that is still running belongs to a problem of the kind `failed`. */
function errorOfRunning(problem: string, record: ActorRecord | undefined): ErrorValue | undefined {
  if (record === undefined) return undefined
  const unbegun = unbegunWorkError(record.marks)
  return isInProblem(causeOf('failed', record.address, UNBEGUN_WORK, unbegun), problem)
    ? unbegun
    : record.failedTask
}
