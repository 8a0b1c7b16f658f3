/** Finds the problems of an actor or dead letter. Needs no definition, so journals derive them from what they store. */

import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { ErrorValue, TracedErrorValue } from '#actors/errors/errors.ts'
import { type Address, parentOf } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { TaskFailure } from '#actors/model/logic.ts'
import {
  BACKGROUND_TASK,
  type Cause,
  type CausedOccurrence,
  COMPENSATION_FAILED,
  causeOf,
  familyOf,
  isInProblem,
  isOfCompensation,
  isOfTicks,
  SAGA_COMPENSATION,
  SCHEDULE_TICKS,
  UNBEGUN_WORK,
} from '#actors/model/problem.ts'
import type { ActorRecord, Invocation, Task } from '#actors/model/record.ts'
import { unbegunWorkError } from '#actors/model/work-mark.ts'
import type { StoredLetter } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'

/**
 * Where the failures of an actor are looked up, in this order. Entries are newest first. An **occurrence** is one actor
 * or dead letter within a problem (actors/model/problem.ts).
 */
export interface Past {
  recent(): Iterable<JournalEntry>
  /** Its problems before the recent entries. */
  known(): readonly CausedOccurrence[]
  older(): Iterable<JournalEntry>
}

export interface RetriedTask {
  readonly cause: Cause
  readonly invocation: Invocation
  readonly index: number
  readonly task: Task & { readonly error: ErrorValue }
}

type Work = Pick<ActorRecord, 'address' | 'at' | 'invocations' | 'quarantine' | 'failedTask' | 'marks'>

const OF_RUNNING_ACTORS: readonly (string | undefined)[] = [BACKGROUND_TASK, SAGA_COMPENSATION, UNBEGUN_WORK]
const RETRIED: ReadonlySet<Task['state']> = new Set(['waiting', 'offered', 'ready', 'started', 'elsewhere'])

/** Tasks whose last attempt has failed, and whose next one waits, is queued or runs; and paused tasks. */
export function retriedTasks({ address, invocations, quarantine }: Work): RetriedTask[] {
  return itemsOf(invocations).flatMap(invocation =>
    itemsOf(invocation.tasks).flatMap((task, index) => {
      const { error, state } = task
      // A paused call that waits for its first lookup needs no operator yet.
      const goesOn = RETRIED.has(state) || Number.isFinite(task.lookupAt)
      // No further attempt begins while the actor is quarantined, or once the invocation was stopped.
      const isRetried = goesOn && quarantine === undefined && !invocation.isStopping
      if (error === undefined || !(isRetried || state === 'paused')) return []
      const cause = causeOf(isRetried ? 'retrying' : 'paused', address, invocation.src, error)
      return { cause, invocation, index, task: { ...task, error } }
    }),
  )
}

/**
 * Returns the problems of an actor that has not failed: a suspension, retrying or paused calls, work that has not
 * begun, and a failed task.
 */
export function runningOccurrences(record: Work, past: Past): CausedOccurrence[] {
  const { address, failedTask } = record
  const own = [
    ...suspendedOccurrences(record),
    ...retryingOccurrences(record, past),
    ...unbegunOccurrences(record),
  ]
  return failedTask === undefined ? own : [...own, taskOccurrence(address, failedTask, past)]
}

function unbegunOccurrences({ address, marks }: Work): CausedOccurrence[] {
  const times = marks?.flatMap(({ listedAt }) => listedAt ?? []) ?? []
  if (times.length === 0) return []
  const cause = causeOf('failed', address, UNBEGUN_WORK, unbegunWorkError(marks))
  return [{ cause, address, letter: '', firstAt: Math.min(...times), lastAt: Math.max(...times), seq: 0 }]
}

function suspendedOccurrences({ address, quarantine }: Work): CausedOccurrence[] {
  if (quarantine?.suspension === undefined) return []
  const { source, error, seq } = quarantine.suspension
  const cause = causeOf('suspended', address, source, error)
  return [{ cause, address, letter: '', firstAt: quarantine.since, lastAt: quarantine.since, seq }]
}

/**
 * Returns the occurrence for a record's `failedTask`. Its `seq` is 0 unless the error came as the result of a call,
 * since only then does an entry have it.
 */
function taskOccurrence(address: Address, failure: TaskFailure, past: Past): CausedOccurrence {
  const { at } = failure
  const source = isOfCompensation(failure) ? SAGA_COMPENSATION : BACKGROUND_TASK
  // The failure of a compensation wraps the call's error, as in "a compensation has failed: <message>".
  const isCause = (error: ErrorValue | undefined) =>
    source === SAGA_COMPENSATION && error
      ? failure.message.endsWith(`: ${error.message}`)
      : error?.message === failure.message
  const cause = causeOf('failed', address, isOfTicks(failure) ? SCHEDULE_TICKS : source, failure)
  // The entry with the error has the time of the failure. Once the search is past that time, it returns 0, since there
  // is no such entry. Undefined means that the search must go on in older entries.
  const seqIn = (entries: Iterable<JournalEntry>): number | undefined => {
    for (const entry of entries) {
      if (entry.at < at) return 0
      if (entry.at === at && isCause(errorOfEntry(entry))) return entry.seq
    }
    return undefined
  }
  const known = past
    .known()
    .find(occurrence => isInProblem(cause, occurrence.cause.id) && occurrence.lastAt === at)
  const seq = known?.seq ?? seqIn(past.recent()) ?? seqIn(past.older()) ?? 0
  return { cause, address, letter: '', firstAt: at, lastAt: at, seq }
}

/**
 * Returns the occurrences for an actor's retrying and paused tasks. An actor counts once in each family of problems,
 * with the message of its first task in that family.
 *
 * The record shows which problems the actor has, but not the entry in which each last failed. So each occurrence stays
 * `open` until that entry is found in the recent entries, the known problems or the older entries.
 */
function retryingOccurrences(record: Work, past: Past): CausedOccurrence[] {
  // A family is the problems that differ only in their messages. `families` has the one problem that stands for each
  // family, `byTask` has the problem of each task, and `open` has the occurrence for each problem.
  const families = new Map<string, string>()
  const byTask = new Map<string, string>()
  const open = new Map<string, CausedOccurrence>()
  for (const { cause, invocation, index } of retriedTasks(record)) {
    const family = familyOf(cause).id
    if (!families.has(family)) families.set(family, cause.id)
    if (families.get(family) !== cause.id) continue
    byTask.set(`${invocation.epoch}.${index}`, cause.id)
    const firstAt = Math.min(invocation.startedAt, open.get(cause.id)?.firstAt ?? Number.POSITIVE_INFINITY)
    // `lastAt` and `seq` stay like this if no entry is found, as for an attempt that was lost in a crash.
    open.set(cause.id, { cause, address: record.address, letter: '', firstAt, lastAt: record.at, seq: 0 })
  }
  const found: CausedOccurrence[] = []
  // Completes an open occurrence. A failure from before the invocation began belongs to an earlier invocation.
  const take = (id: string | undefined, lastAt: number, seq: number) => {
    const occurrence = id === undefined ? undefined : open.get(id)
    if (occurrence === undefined || lastAt < occurrence.firstAt) return
    found.push({ ...occurrence, lastAt, seq })
    open.delete(id!)
  }
  const search = (entries: () => Iterable<JournalEntry>) => {
    if (open.size === 0) return
    for (const { command, at, seq } of entries()) {
      if (command.kind === 'result' && command.outcome.status === 'error')
        take(byTask.get(`${command.token.epoch}.${command.token.task}`), at, seq)
      else if (command.kind === 'operator' && command.order.type === 'pauseCall')
        take(byTask.get(`${command.order.token.epoch}.${command.order.token.task}`), at, seq)
      if (open.size === 0) return
    }
  }
  search(past.recent)
  if (open.size > 0)
    for (const { cause, lastAt, seq } of past.known())
      take(
        [...open.values()].find(occurrence => isInProblem(occurrence.cause, cause.id))?.cause.id,
        lastAt,
        seq,
      )
  search(past.older)
  return [...found, ...open.values()]
}

const NOT_RECORDED = { name: 'Error', message: 'the history does not record the error' }

/**
 * Returns the problem of an actor with the status `error`. A failed child has none, since its parent handles the error.
 * The exception is a child's failed compensation, which no parent can finish.
 * @param at the time of its last entry
 */
export function failedOccurrences(address: Address, at: number, past: Past): CausedOccurrence[] {
  const occurrence = failedOccurrence(address, at, past)
  return parentOf(address) === undefined || occurrence.cause.name === COMPENSATION_FAILED ? [occurrence] : []
}

function failedOccurrence(address: Address, at: number, past: Past): CausedOccurrence {
  // If the actor ended before the recent entries, its known problem spares a search of the older ones. The known
  // problem of a background task, of a saga's compensation or of unbegun work is from the time when the actor ran.
  const recent = endingEntry(past.recent())
  const known = recent
    ? undefined
    : past.known().find(({ cause }) => cause.kind === 'failed' && !OF_RUNNING_ACTORS.includes(cause.activity))
  if (known !== undefined) return known
  const { entry, step, error } = failureIn(recent ? [recent] : past.older())
  const cause = causeOf('failed', address, step, error)
  const failedAt = entry?.at ?? at
  return { cause, address, letter: '', firstAt: failedAt, lastAt: failedAt, seq: entry?.seq ?? 0 }
}

interface Failure {
  readonly entry: JournalEntry | undefined
  readonly step: string | undefined
  readonly error: ErrorValue
}

/** Where and why an actor has failed. @param entries newest first */
export function failureIn(entries: Iterable<JournalEntry>): Failure {
  const entry = endingEntry(entries)
  return {
    entry,
    step: entry && failedInvocation(entry),
    error: (entry && errorOfEntry(entry)) ?? NOT_RECORDED,
  }
}

/**
 * Finds the entry that ended a failed actor, among entries that are newest first. It skips the later ones, such as
 * events that were no longer handled. Before format 5 the ending entry has no error, so it is recognized by its
 * command.
 */
function endingEntry(entries: Iterable<JournalEntry>): JournalEntry | undefined {
  for (const entry of entries) {
    const { outcome, error, command } = entry
    if (outcome === 'failed' || outcome === 'held') continue
    if (error !== undefined || command.kind === 'result') return entry
    if (outcome === 'applied' && command.kind !== 'operator') return entry
  }
  return undefined
}

/**
 * Returns the id of the invocation whose error an entry took. It removes the number that a workflow appends from the
 * second use on, or that a machine puts before a state's id.
 */
function failedInvocation({ command }: JournalEntry): string | undefined {
  if (command.kind !== 'result' || command.outcome.status !== 'error') return undefined
  return command.token.id.replace(/^\d+\.|\.\d+$/g, '')
}

/** The error of the step, or else of the attempt whose result it took. */
export function errorOfEntry({ error, command }: JournalEntry): TracedErrorValue | undefined {
  if (command.kind === 'operator' && command.order.type === 'suspend') return command.order.error
  if (error !== undefined || command.kind !== 'result' || command.outcome.status !== 'error') return error
  return { ...command.outcome.error, stack: command.outcome.stack }
}

/** Returns the problem of a dead letter or a call in doubt. A command that only waits for code or for room has none. */
export function letterOccurrences({
  id,
  at,
  command,
  error,
  heldFor,
  call,
}: StoredLetter): CausedOccurrence[] {
  if (heldFor !== undefined || call?.isTentative) return []
  const address = command.target
  const cause =
    call === undefined
      ? causeOf('deadLetter', address, commandAsEvent(command).type, error)
      : causeOf('inDoubt', address, call.activity, error)
  return [{ cause, address, letter: id, firstAt: at, lastAt: at, seq: call?.seq ?? 0 }]
}
