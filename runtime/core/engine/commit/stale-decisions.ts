/**
 * Refuses a decision on an actor or a call that has changed since the sender read it (actors/model/seen.ts).
 *
 * Suppose two operators both look at a paused charge, and choose a new key:
 * 1. The first settlement names the call as it is, and is applied. Its attempt times out.
 * 2. The second settlement still names the paused call under its old key, and is refused.
 *
 * A call that keeps failing gets an entry with each attempt, while nothing happens that an operator could see. Such
 * entries are no change, or nobody could terminate an actor during an outage.
 *
 * Invariant: a command is checked against all commands before it, also those of its own commit. The check leaves no
 * trace, and `seen` is not stored, so it needs no format.
 */

import type { Address } from '#actors/model/address.ts'
import type { Command, OperationOf } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { type ActorRecord, seenOfTask, taskAt } from '#actors/model/record.ts'
import { ChangedError, seenOf } from '#actors/model/seen.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { itemIn } from '#actors/util/shared-list.ts'
import { rulesOf } from '../step/apply-operation.ts'
import { repetition, repetitionOfHeld } from '../step/recent-commands.ts'
import type { OpenCommit } from './open-commit.ts'

/** An actor with more new entries than this counts as changed, since the shard waits while they are read. */
const READ_ENTRIES_MAX = 1_000

/** Returns the refusal of a command whose `seen` is outdated. */
export function staleDecision(open: OpenCommit, command: Command): ChangedError | undefined {
  const { target } = command
  // A request over NATS may have any value here.
  const seen = String(command.seen)
  const actor = open.tryActor(target)
  // An event must not start a new actor in place of the one that was erased.
  if (actor === undefined) return new ChangedError(target)
  // A repeated command gets its first outcome, which may be the very change.
  if (repetition(actor, command, open.olderId) ?? repetitionOfHeld(actor.record, command)) return undefined
  if (command.kind === 'operator' && command.order.type === 'settle')
    return hasCallChanged(actor.record, command.order, seen)
      ? new ChangedError(target, 'the call')
      : undefined
  return hasChanged(actor.record, seen, open.options.journal!) ? new ChangedError(target) : undefined
}

/** Checks `seen` for an operation that is no single command, against the durable state. @throws ChangedError */
export function assertUnchanged(address: Address, seen: string | undefined, journal: Journal): void {
  const record = seen === undefined ? undefined : journal.read(address)?.record
  if (record !== undefined && hasChanged(record, seen!, journal)) throw new ChangedError(address)
}

function hasChanged(record: ActorRecord, seen: string, journal: Journal): boolean {
  if (seenOf(record) === seen) return false
  const seenSeq = Number.parseInt(seen, 10)
  const count = record.seq - seenSeq
  if (!(seenSeq > 0 && count > 0 && count <= READ_ENTRIES_MAX)) return true
  const [shown, ...later] = journal.entries(record.address, seenSeq - 1, count + 1)
  // Entries that are pruned, or not durable yet, cannot be read. They count as a change.
  if (shown === undefined || seenOf(shown) !== seen || later.length < count) return true
  return later.some(isChange)
}

function isChange({ command, outcome, value, calls }: JournalEntry): boolean {
  if (value !== undefined || calls !== undefined) return true
  switch (command.kind) {
    case 'message':
      return outcome !== 'unhandled' && outcome !== 'held'
    case 'result':
      return command.outcome.status !== 'error' || !command.outcome.retry
    case 'operator':
      return rulesOf(command.order).isBookkeeping !== true
    default:
      return true
  }
}

function hasCallChanged(
  record: ActorRecord,
  { call, item, as }: OperationOf<'settle'>,
  seen: string,
): boolean {
  const invocation = itemIn(record.invocations, call)
  const task = invocation && taskAt(invocation, item ?? 0)
  if (task === undefined) return true
  // A further failed attempt is no change, except for a new key: that attempt may have taken effect under the old one.
  const countsAttempts = as === 'newKey' || task.state === 'paused'
  const compared = (text: string) => (countsAttempts ? text : text.replace(/^\d+/, ''))
  return compared(seenOfTask(task)) !== compared(seen)
}
