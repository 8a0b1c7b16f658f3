/**
 * Gives the reply to a repeated command the state of the first reply. That state comes from the first of these:
 * 1. The actor itself, if it has made no entry since.
 * 2. The first reply, if that was late. A cluster's client repeats a command whose reply is late, so an overloaded
 *    shard gets many repeats, at a time when it cannot afford their replays.
 * 3. A replay of the actor's history.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { type AppliedCommand, type Delivery, NORMAL_LAG_MS } from '#actors/ports/inbox.ts'
import type { DueReply } from '../commit/open-commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { snapshotOf, withState } from '../step/actor-instance.ts'
import { instanceAt } from '../step/history/history.ts'

/** A replay blocks the event loop. If it would take more entries than this, the reply has the current state. */
const REPLAY_ENTRIES_MAX = 1_000
/** The encoded states of the late replies that are kept. Each reply counts with at least `REPLY_BYTES_MIN`. */
const LATE_BYTES_MAX = 2 * 1024 * 1024
const REPLY_BYTES_MIN = 1024
/** The late replies are forgotten this long after the first of them, so that no erased state stays in memory. */
const LATE_KEPT_MS = 60_000

type Deps = Pick<ShardOptions, 'journal' | 'bindings' | 'limits' | 'clock' | 'logger'>
type Repeat = NonNullable<DueReply['repeatOf']>

/** What is kept of a late reply. The reply itself refers to the actor's whole state, which `bytesOf` does not count. */
interface LateReply extends Required<Pick<AppliedCommand, 'version' | 'at' | 'logic' | 'state'>> {
  readonly status: AppliedCommand['snapshot']['status']
}

/** Whether anybody reads the state in the reply to a command. */
function needsState({ command, wantsNoReply, wantsNoState }: Delivery): boolean {
  // The outcome of a command that has waited in the journal is kept for a sender that repeats it.
  if (command.heldAs !== undefined) return true
  if (wantsNoReply === true) return false
  // A `start` is submitted like a `send`, but returns a snapshot.
  return wantsNoState !== true || command.kind !== 'message'
}

export class RepeatedReplies {
  readonly #deps: Deps
  /** By the position of their entries, oldest first. */
  readonly #late = new Map<number, LateReply>()
  #lateBytes = 0
  #cancelExpiry: (() => void) | undefined

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** Takes note of the first reply to a command. */
  noteFirst(delivery: Delivery, applied: AppliedCommand, now: number): void {
    const isLate = now - (delivery.storedAt ?? now) > NORMAL_LAG_MS
    if (!isLate || !needsState(delivery)) return
    const { position, version, at, logic, state, snapshot } = applied
    // A command without an entry of its own, such as a needless start, has the position of an earlier one.
    if (logic === undefined || this.#late.has(position)) return
    const late = { version, at, logic, state, status: snapshot.status }
    this.#late.set(position, late)
    this.#lateBytes += bytesOf(late)
    this.#cancelExpiry ??= this.#deps.clock.after(LATE_KEPT_MS, () => this.forget())
    for (const [oldestPosition, oldest] of this.#late) {
      if (this.#lateBytes <= LATE_BYTES_MAX) return
      this.#late.delete(oldestPosition)
      this.#lateBytes -= bytesOf(oldest)
    }
  }

  /** @param reply the first outcome, with the actor's current state */
  withFirstState(delivery: Delivery, reply: AppliedCommand, repeat: Repeat): AppliedCommand {
    if (repeat.isLatest || !needsState(delivery)) return reply
    try {
      return this.#fromLateReply(reply) ?? this.#replayed(reply, repeat)
    } catch (error) {
      // The sender gets a reply even if the history cannot be read.
      this.#deps.logger.warn(
        { actor: repeat.address, error: toErrorValue(error) },
        'could not read the history: the reply to a repeated command has the current state instead of the original one',
      )
      return reply
    }
  }

  forget(): void {
    this.#cancelExpiry?.()
    this.#cancelExpiry = undefined
    this.#late.clear()
    this.#lateBytes = 0
  }

  #fromLateReply(reply: AppliedCommand): AppliedCommand | undefined {
    const first = this.#late.get(reply.position)
    if (first === undefined) return undefined
    const { version, at, logic, state, status } = first
    const snapshot = logic.snapshot(logic.decode(state))
    // The status of a terminated actor is only in its record, which takes a replay.
    return snapshot.status === status ? { ...reply, version, at, logic, snapshot, state } : undefined
  }

  #replayed(reply: AppliedCommand, { address, seq }: Repeat): AppliedCommand {
    const base = this.#deps.journal.recordAt(address, seq)
    if (seq - (base?.seq ?? 0) > REPLAY_ENTRIES_MAX) return reply
    const then = instanceAt(address, seq, this.#deps)
    if (then === undefined || then.record.seq !== seq) return reply
    const { version, at } = then.record
    return withState({ ...reply, version, at, logic: then.binding.logic, snapshot: snapshotOf(then) }, then)
  }
}

function bytesOf({ state }: LateReply): number {
  return Math.max(REPLY_BYTES_MIN, state.length)
}
