/**
 * Appends the commits of a member's shards to the log. Appends that arrive while others are in flight are gathered into
 * one atomic publish, which is bounded in messages and bytes. A shard has one append at a time, so atomic publishes
 * never depend on each other. If the log has one replica, appends of a single message are sent on their own, which
 * costs such a server less than an atomic publish.
 *
 * Invariants: an append ends only with a known outcome, or when nobody waits for it any more. Until then the identical messages
 * are sent again. If they were written before, they are found by their commit id, and the repetition is refused because its
 * condition no longer holds.
 */

import { LogMismatchError, SetupError, UnavailableError } from '#actors/errors/errors.ts'
import { sleep } from '#actors/ports/timers.ts'
import type { Stalls } from '../connection/stalls.ts'
import type { Requests } from '../requests/requests.ts'
import type { ClusterDeps } from '../streams/cluster-deps.ts'
import { type ExpectingMessage, type PublishOutcome, publishAtomically } from './atomic-publish.ts'
import type { PreparedAppend } from './commit-messages.ts'
import type { StoredLogMessage } from './log-message.ts'
import { logState, messageAfter, messageAt } from './stream-reads.ts'
import { whyMissing } from './verify-position.ts'

/** The limits on the bytes of one atomic publish, and on this member's atomic publishes in flight. */
const PUBLISH_BYTES_MAX = 8 * 1024 * 1024
const PUBLISHES_IN_FLIGHT_MAX = 2
/** How many atomic publishes NATS allows to be open on one stream, by default. All members share that number. */
const OPEN_PUBLISHES_MAX = 50
/**
 * Up to this many appends of a single message are sent separately, and more are sent as an atomic publish. A server
 * without replicas stages an atomic publish in files. That takes 3–5 ms of CPU, as much as sixteen messages that it
 * syncs one by one. With replicas, an atomic publish is staged in memory, and sixteen separate messages cost half as
 * much again.
 */
const SEPARATE_APPENDS_MAX = 16

/** Result of an append: the sequence of its first message, or the message of another member that took its place. */
export type AppendOutcome =
  | { readonly kind: 'written'; readonly sequence: number }
  | { readonly kind: 'lost'; readonly to: StoredLogMessage }

/** The last message on a shard's commit subject, which the next append must follow. */
export interface Followed {
  readonly sequence: number
  readonly commitId: string
}

export interface Append {
  readonly prepared: PreparedAppend
  /** The message it must follow on the commit subject; undefined: it is the first. */
  readonly follows: Followed | undefined
}

export interface InFlightCommitsDeps extends ClusterDeps {
  readonly requests: Requests
  readonly observer?: ClusterObserver
  readonly storage?: LogStorage
  readonly stalls?: Stalls
  /** Returns the number of live members. */
  members?(): number
}

/** An append whose outcome is open or was just reported. */
export class InFlightCommit implements Append {
  readonly prepared: PreparedAppend
  readonly follows: Followed | undefined
  /**
   * @throws UnavailableError when it was given up, or the connection closed, before the outcome was known;
   * LogMismatchError when the stream was replaced or truncated; SetupError `StreamMismatch` when the log never accepts it.
   */
  readonly outcome: Promise<AppendOutcome>
  /** Whether the outcome is reported. */
  isOver = false
  /** Whether it waits because the servers have no space. */
  waitsForSpace = false
  /** Whether an attempt to write it has failed, and was reported to `stalls`. The append itself goes on. */
  hasFailed = false
  readonly #outcome = Promise.withResolvers<AppendOutcome>()

  constructor({ prepared, follows }: Append) {
    this.prepared = prepared
    this.follows = follows
    this.outcome = this.#outcome.promise
  }

  resolve(appendOutcome: AppendOutcome): void {
    this.isOver = true
    this.#outcome.resolve(appendOutcome)
  }

  fail(error: Error): void {
    this.isOver = true
    this.#outcome.reject(error)
  }

  /** Reports an error because nobody waits any more. The commit may still be written. */
  giveUp(): void {
    const { shard } = this.prepared
    this.fail(new UnavailableError(`shard ${shard} was released while a commit was in flight`))
  }
}

export class InFlightCommits {
  readonly #deps: InFlightCommitsDeps
  #waiting: InFlightCommit[] = []
  /** How many gathered publishes are in flight. Appends that `#sendAlone` sends are not counted. */
  #sending = 0
  /** Whether `#start` has scheduled a sending for the end of this turn. */
  #isDue = false

  constructor(deps: InFlightCommitsDeps) {
    this.#deps = deps
  }

  append(append: Append): InFlightCommit {
    const inFlightCommit = new InFlightCommit(append)
    this.#waiting.push(inFlightCommit)
    this.#start()
    return inFlightCommit
  }

  /** Sends at the end of the turn, together with what other shards append in it. */
  #start(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#deps.clock.soon(() => {
      this.#isDue = false
      this.#sendAlone()
      while (this.#waiting.length > 0 && this.#mayPublish()) {
        this.#sending++
        void this.#send(this.#gather()).finally(() => {
          this.#sending--
          if (this.#waiting.length > 0) this.#start()
        })
      }
    })
  }

  /**
   * Whether another atomic publish may begin. One is always allowed, and more only within this member's share of the
   * stream's limit.
   */
  #mayPublish(): boolean {
    if (this.#sending === 0) return true
    const share = Math.floor(OPEN_PUBLISHES_MAX / (this.#deps.members?.() ?? 1))
    return this.#sending < Math.min(PUBLISHES_IN_FLIGHT_MAX, share)
  }

  /**
   * Sends the waiting appends of a single message separately, if that is cheaper. There are never more of them than
   * shards, since each shard has one append at a time.
   */
  #sendAlone(): void {
    if (this.#deps.layout.durability.replicas > 1) return
    const singles = this.#waiting.filter(({ prepared }) => prepared.messages.length === 1)
    if (singles.length > SEPARATE_APPENDS_MAX) return
    this.#waiting = this.#waiting.filter(({ prepared }) => prepared.messages.length > 1)
    for (const append of singles) void this.#send([append])
  }

  /** Takes as many of the oldest waiting appends as fit one atomic publish, and at least one. */
  #gather(): InFlightCommit[] {
    const { atomicPublishMessagesMax } = this.#deps.limits
    let messages = 0
    let bytes = 0
    let count = 0
    for (const { prepared } of this.#waiting) {
      messages += prepared.messages.length
      bytes += prepared.bytes
      if (count > 0 && (messages > atomicPublishMessagesMax || bytes > PUBLISH_BYTES_MAX)) break
      count++
    }
    return this.#waiting.splice(0, count)
  }

  async #send(appends: readonly InFlightCommit[]): Promise<void> {
    try {
      await this.#sendUntilWritten(appends)
    } catch (error) {
      for (const append of appends) append.fail(error instanceof Error ? error : new Error(String(error)))
    }
  }

  /**
   * Publishes the appends until each has an outcome. `open` holds those that have none yet. After a failure:
   * - `impossible`: each append is sent separately, to find the one that is at fault.
   * - `busy`: the publish is repeated after 1, 2, 4… ms. Once that wait reaches `clusterRetryMs`, it is handled as
   *   below.
   * - Otherwise the log is asked which appends were written or lost. The rest are sent again, after a wait for space if
   *   the outcome was `full`.
   */
  async #sendUntilWritten(appends: readonly InFlightCommit[]): Promise<void> {
    const { connection, limits, clock } = this.#deps
    const mismatchSince = new Map<Append, number>()
    let open = appends
    for (let refusals = 0; ;) {
      if (!connection.isConnected) await connection.connected()
      open = open.filter(append => !append.isOver)
      if (open.length === 0) return
      const outcome = await this.#publish(open)
      if (outcome.kind === 'stored') return resolveAll(open, outcome.first)
      if (outcome.kind === 'impossible') return await this.#sendSeparately(open, outcome)
      if (outcome.kind === 'busy' && 2 ** refusals < limits.clusterRetryMs) {
        open = await this.#waitForTurn(open, 2 ** refusals++)
        continue
      }
      // An earlier try may have been written although its reply was lost, or another member may have claimed a shard.
      const left = await this.#lookUpOutcomes(open)
      if (outcome.kind === 'full') {
        await this.#waitForSpace(left, outcome.why)
        // From now on each append is sent separately, since a smaller one may still fit.
        if (left.length > 1) return void (await Promise.all(left.map(commit => this.#send([commit]))))
        open = left
        continue
      }
      this.#noteFailure(left, outcome.kind !== 'refused' ? outcome.why : 'NATS refuses the expected sequence')
      // If the log has settled some appends, they may have caused the refusal, so the rest are simply sent again. If it
      // has settled none, the stream itself may have changed.
      const isStuck = left.length === open.length
      open = isStuck ? await this.#failMismatched(left, mismatchSince) : left
      if (isStuck || outcome.kind === 'unknown') await sleep(clock, limits.clusterRetryMs)
    }
  }

  /**
   * Waits while the stream has too many open atomic publishes, and returns the appends to send again. Appends of one
   * message need no atomic publish, so they are sent at once instead.
   */
  async #waitForTurn(appends: readonly InFlightCommit[], ms: number): Promise<readonly InFlightCommit[]> {
    for (const append of appends) if (append.prepared.messages.length === 1) void this.#send([append])
    await sleep(this.#deps.clock, ms)
    return appends.filter(({ prepared }) => prepared.messages.length > 1)
  }

  #noteFailure(appends: readonly InFlightCommit[], why: string): void {
    const { stalls } = this.#deps
    for (const append of appends) {
      const work = `appending to the log of shard ${append.prepared.shard}`
      const end = () => stalls?.ended(work)
      stalls?.failed(work, why)
      if (!append.hasFailed) append.outcome.then(end, end)
      append.hasFailed = true
    }
  }

  async #waitForSpace(appends: readonly InFlightCommit[], why: string): Promise<void> {
    const { clock, limits, layout, storage } = this.#deps
    const reason = `NATS has no space left in stream ${layout.names.journalStream}: ${why}`
    for (const append of appends) {
      if (append.waitsForSpace) continue
      append.waitsForSpace = true
      const { shard } = append.prepared
      storage?.fails('cluster', reason, shard)
      const end = () => storage?.works('cluster', shard)
      append.outcome.then(end, end)
    }
    await sleep(clock, limits.journalFullRetryMs)
  }

  async #publish(appends: readonly InFlightCommit[]): Promise<PublishOutcome> {
    const { clock, observer } = this.#deps
    const messages = messagesOf(appends)
    if (observer === undefined) return publishAtomically(this.#deps, messages)
    const startedMs = clock.elapsed()
    const outcome = await publishAtomically(this.#deps, messages)
    observer.appended({
      outcome: outcome.kind,
      commits: appends.length,
      messages: messages.length,
      bytes: appends.reduce((sum, { prepared }) => sum + prepared.bytes, 0),
      ms: clock.elapsed() - startedMs,
    })
    return outcome
  }

  /** Sends each append separately, so that one that can never be written does not stop the others. */
  async #sendSeparately(
    appends: readonly InFlightCommit[],
    { why }: PublishOutcome & { kind: 'impossible' },
  ): Promise<void> {
    const stream = this.#deps.layout.names.journalStream
    for (const append of appends) {
      const { shard } = append.prepared
      const message = `stream ${stream} rejected a commit of shard ${shard}: ${why}`
      if (appends.length > 1) await this.#send([append])
      else append.fail(new SetupError('StreamMismatch', message, { stream, shard, found: why }))
    }
  }

  /** Looks up what follows in the log for each append. Returns those whose outcome is still open. */
  async #lookUpOutcomes(appends: readonly InFlightCommit[]): Promise<readonly InFlightCommit[]> {
    await Promise.all(
      appends.map(async append => {
        const { prepared, follows } = append
        const next = await messageAfter(this.#deps, prepared.shard, follows?.sequence ?? 0).catch(
          () => undefined,
        )
        if (next === undefined) return
        append.resolve(
          next.commitId === prepared.commitId
            ? { kind: 'written', sequence: next.sequence }
            : { kind: 'lost', to: next },
        )
      }),
    )
    return appends.filter(append => !append.isOver)
  }

  /**
   * Handles appends that have failed although no other message has taken their place. The stream may then have been
   * replaced or truncated. An append fails once that finding has lasted for `clusterLagMsMax`, since a new leader may
   * not have applied all that it holds. Returns the appends that stay open.
   */
  async #failMismatched(
    appends: readonly InFlightCommit[],
    mismatchSince: Map<Append, number>,
  ): Promise<readonly InFlightCommit[]> {
    const { clock, limits } = this.#deps
    const kept = await Promise.all(
      appends.map(async append => {
        const mismatch = await this.#mismatch(append).catch(() => undefined)
        if (mismatch === undefined) {
          mismatchSince.delete(append)
          return true
        }
        const since = mismatchSince.getOrInsert(append, clock.elapsed())
        if (clock.elapsed() - since < limits.clusterLagMsMax) return true
        append.fail(mismatch)
        return false
      }),
    )
    return appends.filter((_, index) => kept[index])
  }

  /**
   * Returns an error if the log no longer holds the message that the append must follow. A shard's first append follows
   * no message, so for it only the stream must still be the same.
   */
  async #mismatch({ prepared, follows }: Append): Promise<LogMismatchError | undefined> {
    const { names, journalCreated } = this.#deps.layout
    const there = follows === undefined ? undefined : await messageAt(this.#deps, follows.sequence)
    if (follows !== undefined && typeof there === 'object' && there.commitId === follows.commitId)
      return undefined
    if (follows === undefined && (await logState(this.#deps))?.created === journalCreated) return undefined
    const { kind, found } = await whyMissing(this.#deps, follows?.sequence ?? 0, there)
    const expected =
      follows === undefined
        ? `the stream created at ${journalCreated}`
        : `message ${follows.sequence} of commit ${follows.commitId}`
    return new LogMismatchError(kind, { stream: names.journalStream, shard: prepared.shard }, expected, found)
  }
}

function messagesOf(appends: readonly Append[]): ExpectingMessage[] {
  const messages: ExpectingMessage[] = []
  // Only the first message of an append has a condition. 0 demands that its subject has no message yet.
  for (const { prepared, follows } of appends)
    for (const [index, message] of prepared.messages.entries())
      messages.push({ message, follows: index === 0 ? (follows?.sequence ?? 0) : undefined })
  return messages
}

function resolveAll(appends: readonly InFlightCommit[], first: number): void {
  let sequence = first
  for (const append of appends) {
    append.resolve({ kind: 'written', sequence })
    sequence += append.prepared.messages.length
  }
}

/** One message, or atomic publish of several, that was sent to the log, and its outcome. */
export interface LogAppendReport {
  readonly outcome: PublishOutcome['kind']
  /** Commits and claims in it, each of a different shard. */
  readonly commits: number
  readonly messages: number
  readonly bytes: number
  /** Until the reply, or until the wait for it ended. */
  readonly ms: number
}

/** Notified of whether the servers have space for a shard's commits. */
export interface LogStorage {
  fails(location: 'cluster', reason: string, shard: number): void
  works(location: 'cluster', shard: number): void
}

/** Receives a member's appends to the log, for metrics. Without an observer nothing is measured. */
export interface ClusterObserver {
  appended(report: LogAppendReport): void
}
