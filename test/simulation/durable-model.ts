/**
 * A model of the durable state, in plain maps beside the journal. It defines what a recovery must find and which
 * effects may have left the process.
 *
 * It checks only the structure of commits; checks/ examines their meaning.
 */

import { normalize } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import type { Commit, JournalEntry, Loss, PublishedEvent } from '#actors/model/commit.ts'
import { type ActorRecord, plainRecord } from '#actors/model/record.ts'
import type { Journal, StoredCommit } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { idempotencyKeyOf } from '#runtime/core/engine/step/calls/attempt-commands.ts'

interface DurableCommit {
  readonly first: number
  readonly digest: string
}

export class DurableModel {
  readonly commits: DurableCommit[] = []
  readonly entries: JournalEntry[] = []
  readonly published: PublishedEvent[] = []
  readonly records = new Map<Address, ActorRecord>()
  /** By name, every attempt that a durable record ever called for, with the state of its task. */
  readonly requested = new Map<string, string>()
  /** Those of the attempts in `requested`. */
  readonly idempotencyKeys = new Set<string>()
  /** Actors whose records have not been compared with the journal since their last commit. */
  readonly #changed = new Set<Address>()
  readonly #last = new Map<Address, JournalEntry>()
  #pending: readonly Command[] = []
  #losses: readonly Loss[] = []
  /** The number of dead letters that are not settled. */
  #letters = 0
  /** How often each command became a dead letter, by target and command id. */
  readonly buried = new Map<string, number>()
  #perhaps: Commit | undefined
  readonly #fail: (what: string) => void
  readonly #onTimer: (dueAt: number, at: number, what: string) => void

  constructor(deps: {
    fail(what: string): void
    /** Called when the firing of a timer is durable, with its due time and its actual time. */
    timerFired(dueAt: number, at: number, what: string): void
  }) {
    this.#fail = what => deps.fail(what)
    this.#onTimer = (dueAt, at, what) => deps.timerFired(dueAt, at, what)
  }

  get position(): number {
    return this.entries.length
  }

  seqOf(address: Address): number {
    return this.records.get(address)?.seq ?? 0
  }

  /** Records a commit that became durable. */
  add(given: Commit): void {
    const commit = normalize(given)
    if (commit.first !== this.position + 1)
      this.#fail(`a commit begins at ${commit.first}, after position ${this.position}`)
    for (const entry of commit.entries) this.#addEntry(entry, commit)
    for (const { record } of commit.records) {
      this.records.set(record.address, record)
      this.#changed.add(record.address)
      this.#owe(record)
    }
    if (commit.losses !== undefined) {
      this.#losses = commit.losses
      for (const record of this.records.values()) this.#owe(record)
    }
    this.published.push(...commit.published)
    if (commit.entries.length > 0) this.commits.push({ first: commit.first, digest: commitDigest(commit) })
    this.#pending = commit.pending
    for (const { command } of commit.letters) {
      const name = `${command.target} ${command.commandId}`
      this.buried.set(name, (this.buried.get(name) ?? 0) + 1)
    }
    this.#letters += commit.letters.length - commit.resolvedLetters.length
  }

  /** Records the attempts that may start now. Each crash that lost a ready task raises its attempt number by one. */
  #owe({ address: actor, incarnation, invocations }: ActorRecord): void {
    for (const invocation of invocations) {
      const { id, epoch, position, tasks } = invocation
      const lost = this.#losses.filter(({ until, to }) => position <= until && actor <= to).length
      for (const [task, { attempt: last, state, lease }] of itemsOf(tasks).entries()) {
        if (state !== 'ready' && state !== 'started' && lease === undefined) continue
        const attempt = state === 'ready' ? last + lost : last
        this.requested.set(attemptName({ actor, incarnation, id, epoch, task, attempt }), state)
        this.idempotencyKeys.add(idempotencyKeyOf({ address: actor, incarnation }, invocation, task))
      }
    }
  }

  #addEntry(entry: JournalEntry, commit: Commit): void {
    const { address, seq, position, at } = entry
    const name = `entry ${seq} of ${address} at ${position}`
    if (position !== this.position + 1) this.#fail(`${name}: expected position ${this.position + 1}`)
    const record = commit.records.find(one => one.record.address === address)?.record
    if (record === undefined || record.seq < seq) this.#fail(`${name} is committed without its record`)
    const before = this.#last.get(address)
    if (seq !== (before?.seq ?? 0) + 1) this.#fail(`${name} follows entry ${before?.seq ?? 0}`)
    if (before !== undefined && at < before.at) this.#fail(`${name} is earlier than the one before`)
    this.#last.set(address, entry)
    this.entries.push(entry)
    if (entry.command.kind === 'timer') this.#fired(entry, entry.command.timer)
  }

  #fired({ address, at }: JournalEntry, number: number): void {
    // A timer that was set in the same commit is in no record: it was due at once.
    const timer = this.records.get(address)?.timers.find(one => one.number === number)
    if (timer === undefined) return
    if (at < timer.dueAt) this.#fail(`${address}: timer ${number} fired ${timer.dueAt - at} ms early`)
    this.#onTimer(timer.dueAt, at, `timer ${number} of ${address}`)
  }

  /** Records a commit whose write a crash interrupts: a recovery may or may not find it. */
  perhaps(commit: Commit): void {
    this.#perhaps = normalize(commit)
  }

  /** A recovery must find all that was durable, and nothing else. */
  recovered(journal: Journal): void {
    const perhaps = this.#perhaps
    this.#perhaps = undefined
    if (perhaps !== undefined && this.#isThere(perhaps, journal)) this.add(perhaps)
    if (journal.position !== this.position)
      this.#fail(`a recovery found position ${journal.position}: expected ${this.position}`)
    const from = this.commits.at(-3)?.first ?? 1
    this.#compareCommits(journal, from)
    if (digest(journal.pending()) !== digest(this.#pending))
      this.#fail('a recovery found other pending commands than were committed')
    if (digest(journal.losses()) !== digest(this.#losses))
      this.#fail('a recovery found other losses than were committed')
    if (countLetters(journal) !== this.#letters)
      this.#fail(`a recovery found ${countLetters(journal)} letters: expected ${this.#letters}`)
    for (const address of this.#changed) this.#compareRecord(journal, address)
    this.#changed.clear()
  }

  #compareRecord(journal: Journal, address: Address): void {
    if (recordDigest(journal.read(address)?.record) !== recordDigest(this.records.get(address)))
      this.#fail(`a recovery found another ${address} than was committed`)
  }

  /** Like `recovered`, and also compares every commit and every record. */
  compare(journal: Journal): void {
    this.recovered(journal)
    this.#compareCommits(journal, 1)
    for (const address of this.records.keys()) this.#compareRecord(journal, address)
  }

  /** Whether a commit was stored. If it has no entries, its pending commands, losses or dead letters show that. */
  #isThere(commit: Commit, journal: Journal): boolean {
    if (commit.entries.length > 0) return journal.position >= commit.first
    if (commit.letters.length !== commit.resolvedLetters.length)
      return countLetters(journal) !== this.#letters
    if (commit.losses !== undefined && digest(journal.losses()) !== digest(commit.losses)) return false
    return digest(journal.pending()) === digest(commit.pending)
  }

  #compareCommits(journal: Journal, from: number): void {
    const expected = this.commits.filter(one => one.first >= from).map(one => one.digest)
    const found = [...journal.commits(from - 1)]
      .filter(one => one.first >= from && one.entries.length > 0)
      .map(commitDigest)
    if (expected.join() !== found.join())
      this.#fail(`the journal's commits from ${from} on are not those that were made`)
  }
}

/** Omits dead letters, which are removed from their commit once one of them is settled. */
function commitDigest({ first, at, entries, published, resolvedLetters }: StoredCommit | Commit): string {
  return digest({ first, at, entries, published, resolvedLetters })
}

/** Ignores whether the state's bytes are a Buffer or a Uint8Array. */
function recordDigest(record: ActorRecord | undefined): string {
  return digest(
    record && { ...plainRecord(record), state: Buffer.from(joined(record.state)).toString('hex') },
  )
}

export function attemptName(token: InvocationToken): string {
  return `${token.actor}:${token.incarnation}.${token.epoch}.${token.task} attempt ${token.attempt}`
}

function countLetters(journal: Journal): number {
  const all = [undefined, Number.MAX_SAFE_INTEGER] as const
  return (
    journal.countDeadLetters() + journal.waitingCommands(...all).length + journal.callsInDoubt(...all).length
  )
}
