/**
 * Writes the commits of an owned shard in a cluster. A commit first goes to the log, which makes it durable, or refuses
 * it if another member owns the shard. It then goes to this member's journal, which knows the commit at once, and
 * writes it to disk soon after. If the journal's disk is full, appending is retried for as long as necessary, and
 * nothing of that commit is dispatched meanwhile.
 *
 * Invariant: the journal never holds what the log does not.
 */

import { isJournalFull, LogMismatchError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Commit, InboxPosition, StatesBefore } from '#actors/model/commit.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { CommitLog, Journal, LogPosition } from '#actors/ports/journal.ts'
import { sleep } from '#actors/ports/timers.ts'
import type { StorageHealth } from '#runtime/core/util/storage-health.ts'

/** The cluster's log, as the owner of one shard writes to it. */
export interface SharedLog {
  /**
   * @param before states after the commit before, as every reader of the log has them.
   * @throws FencedError when another member has committed to the shard.
   */
  append(commit: Commit, before: StatesBefore): Promise<LogPosition>
}

/** This member's journal. Its states are those after the commit before, as on every member that reads the log. */
type Copy = Pick<Journal, 'append' | 'stateOf'>

export interface CopyDeps {
  readonly clock: Clock
  readonly limits: Limits
  /** Notified of whether the journal has space. */
  readonly storage: StorageHealth
  /** Whether to stop waiting for space. The commit stays in the log. */
  isAbandoned?(): boolean
}

export class ReplicatedLog implements CommitLog {
  readonly #log: SharedLog
  readonly #journal: Copy
  readonly #shard: number
  readonly #deps: CopyDeps
  #inFlight: Promise<unknown> = Promise.resolve()
  /** The events of the commit that the log may have, while the journal does not. */
  #eventsInFlight: Commit['published'] = []

  constructor(shard: number, log: SharedLog, journal: Copy, deps: CopyDeps) {
    this.#shard = shard
    this.#log = log
    this.#journal = journal
    this.#deps = deps
  }

  append(commit: Commit): Promise<void> {
    const done = this.#append(commit)
    this.#inFlight = done
    return done
  }

  /** Resolves once the last commit is in the journal or was refused. */
  async whenIdle(): Promise<void> {
    await this.#inFlight.catch(() => {})
  }

  /**
   * Resolves once the journal has all events of the actor that the log had at this call.
   * @throws the error of a commit with such events
   */
  async untilJournalHasEvents(address: Address): Promise<void> {
    if (this.#eventsInFlight.some(event => event.address === address)) await this.#inFlight
  }

  async #append(commit: Commit): Promise<void> {
    this.#eventsInFlight = commit.published
    try {
      const at = await this.#log.append(commit, address => this.#journal.stateOf(address))
      await appendToReplica(this.#shard, this.#journal, { commit, at }, this.#deps)
    } finally {
      this.#eventsInFlight = []
    }
  }
}

/** Appends a commit from the log to a member's journal, and retries for as long as the journal has no space, unless that is abandoned. */
export async function appendToReplica(
  shard: number,
  journal: CommitLog,
  { commit, at }: { readonly commit: Commit; readonly at: LogPosition },
  { clock, limits, storage, isAbandoned }: CopyDeps,
): Promise<void> {
  for (;;) {
    try {
      await journal.append(commit, at)
      return storage.works('journal', shard)
    } catch (error) {
      if (!isJournalFull(error) || isAbandoned?.()) throw error
      storage.fails('journal', error.message, shard)
      await sleep(clock, limits.journalFullRetryMs)
    }
  }
}

/** @throws LogMismatchError when the commit does not begin where the journal ends. */
export function assertNext(
  { first }: Pick<Commit, 'first'>,
  { position }: Pick<Journal, 'position'>,
  where: { readonly stream: string; readonly shard: number },
): void {
  if (first > position + 1) throw beginsLate(where.stream, where.shard, first)
  if (first <= position)
    throw new LogMismatchError(
      'another stream',
      where,
      `entries from ${position + 1} on, which follow those of the journal here`,
      `entries from ${first} on: the log was continued from another member's journal`,
    )
}

/**
 * Returns the read positions for the first commit in a recreated log. The position before the log's first message gets
 * the hash of the journal's last commit. So the commit names the journal that it continues, which `assertContinues`
 * checks.
 */
export function namingEnd(taken: readonly InboxPosition[], { logPosition }: Journal): InboxPosition[] {
  return taken.map(position =>
    isLogStart(position) ? { ...position, hash: logPosition?.hash ?? '' } : position,
  )
}

/**
 * Checks that the first commit of a recreated log continues this very journal. Comparing positions is not enough: two
 * journals with the same position may differ in commits without entries, and so in their dead letters and held
 * commands.
 * @throws LogMismatchError when a recreated log continues another journal than this one.
 */
export function assertContinues(
  { taken }: Pick<Commit, 'taken'>,
  { position, logPosition }: Journal,
  where: { readonly stream: string; readonly shard: number },
): void {
  // A commit that an earlier release has stored names no journal. A journal without entries is accepted too, since
  // there is no checkpoint that could replace it.
  const hash = taken?.find(isLogStart)?.hash ?? ''
  if (hash === '' || position === 0 || hash === logPosition?.hash) return
  throw new LogMismatchError(
    'another stream',
    where,
    `a log that continues the journal here, after the commit ${logPosition?.hash}`,
    `one that was continued from another member's journal, after the commit ${hash}`,
  )
}

function isLogStart({ inbox, sequence }: InboxPosition): boolean {
  return inbox === 'sends' && sequence === 0
}

/** Returns the error for a log that begins after the end of the journal, and so cannot continue it. */
function beginsLate(stream: string, shard: number, first: number): LogMismatchError {
  return new LogMismatchError(
    'purged',
    { stream, shard },
    'the entries that follow those of the journal here',
    `entries from ${first} on: copy a journal that holds the earlier entries from another member`,
  )
}
