/**
 * Continuous backup: keeps Litestream running beside a journal, has it sync each second, and stops it while a compaction replaces the file.
 *
 * Litestream makes the WAL checkpoints. Before 0.5.15 it does not exclude writers from them, so under load the log is never reused, and a
 * transaction right before a checkpoint may not be replicated. So an open read, the pin, keeps SQLite from reusing the log. It is released
 * only for a sync during which the writer waits at a gate.
 *
 * The daemon's own snapshots race with its checkpoints. So for a snapshot it is stopped, another process of Litestream makes the snapshot, and
 * the daemon starts again. The log stays pinned, so each continues where the last has ended.
 *
 * Invariants: while Litestream runs, the log is pinned or the writer waits. Before any other start, the log is emptied, and the journal has
 * new connections. While it opens the journal, no thread uses the log's index: if the host has dropped the locks, Litestream truncates the
 * index and builds it again, and an access in between would kill this process with SIGBUS.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { SetupError } from '#actors/errors/errors.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { type Connection, connect } from '../files/database.ts'
import type { JournalLimits, JournalWriter } from '../sqlite/writer/journal-writer.ts'
import { WriterGate } from '../sqlite/writer/writer-gate.ts'
import { readingThreads, withoutQueries } from '../threads/reading-threads.ts'
import { Litestream, type LitestreamOptions, replicaId } from './litestream.ts'
import { ReplicaGuard, refuseStart } from './replica-guard.ts'
import { SnapshotSchedule } from './snapshot-schedule.ts'

/** Longest time for which commits wait for a WAL checkpoint. */
const GATE_MS_MAX = 1_000
/** Longest time for which new queries wait for a restart. */
const READERS_MS_MAX = 2_000
const RETRY_MS_MAX = 60_000
const LAG_MS_MAX = 60_000
/** How long Litestream itself waits for an upload that gets no answer. */
const UPLOAD_MS_MAX = 24 * 3_600_000
/** Longest time for which the start or the stop of a runtime waits for the check of its replica, or for a snapshot. */
const GUARD_MS_MAX = 5_000
/** Syncs after which a replica that was incomplete at the start is checked again. */
const RECHECK_SYNCS = 10
/** How often a start tries to download a replica that it must compare. */
const DOWNLOADS_MAX = 3
/** Each snapshot uploads the whole journal, and gets past only one or two of `Litestream.reusedNumbers`. */
const REUSED_NUMBERS_MAX = 16
const PARTLY_DELETED =
  'files of the replica are missing, and a restore would prefer the remaining ones to new commits: if this lasts, make a backup and delete the rest, or name an empty replica'
const BUSY = 'it cannot start during a backup, a compaction or another long read of the journal'
const NO_SNAPSHOT = 'a snapshot was not completed, and will be repeated'
const INCOMPLETE = 'files of the replica are missing, so it cannot be restored until the next snapshot'
const FOREIGN =
  'another process has written to the replica, so a new snapshot replaces its changes: give each directory its own replica'

/** Waits for `work` for at most `GUARD_MS_MAX`. After that it resolves with undefined, while the work goes on. */
function briefly<Result>(work: Promise<Result>): Promise<Result | undefined> {
  return Promise.race([work, delay(GUARD_MS_MAX, undefined, { ref: false })])
}

export interface ReplicationListener {
  onError(reason: string): void
  onSlowStart(): void
  /** A check that ended after the start has found that the journal must not be used with this replica. */
  onRefused(error: SetupError): void
}

export interface ReplicationDeps extends ReplicationListener {
  readonly directory: string
  readonly journal: string
  readonly limits: JournalLimits
  readonly writing: JournalWriter
  /** The journal's connection for reads. */
  db(): Connection
  /** Opens new connections. False if the journal is in use by a thread or a compaction. */
  lockAgain(): boolean
  /** Whether the files are still this journal's. If not, it accepts no more commits. */
  checkFiles(): boolean
}

export class Replication {
  readonly #deps: ReplicationDeps
  readonly #litestream: Litestream
  readonly #guard: ReplicaGuard
  readonly #schedule: SnapshotSchedule
  /** Set during a snapshot, until the daemon runs again or its restart is scheduled. */
  #snapshotting: Promise<void> | undefined
  /**
   * The last transaction of the snapshot on which this runtime's uploads build; 0 if unknown. Another directory begins
   * with a snapshot of its own, so a different newest snapshot reveals another writer.
   */
  #baseSnapshot = 0
  /**
   * Whether another process has written to the replica. It may have gone on after the repair, so the stop repairs
   * again.
   */
  #hadOtherWriter = false
  readonly #walPages: number
  /** A connection with an open read, which keeps SQLite from reusing the write-ahead log. */
  #pin: Connection | undefined
  /** Set while the writer is asked to wait between two transactions. */
  #gate: WriterGate | undefined
  /** Starts the next sync or, after a failure, the next restart. */
  #timer: NodeJS.Timeout | undefined
  /** Counts stops, so that a sync which was overtaken by one does nothing more. */
  #stops = 0
  /** Failures since the last successful sync. Each doubles the wait for a restart. Above 0, `end` uploads once more. */
  #failures = 0
  readonly #begunAt = Date.now()
  #uploadedAt: number | undefined
  #lastError: { readonly at: number; readonly reason: string } | undefined
  /**
   * Whether the last periodic check found files of the replica missing. Before the first one, `#guard`'s finding
   * applies.
   */
  #hasFoundGaps: boolean | undefined
  /**
   * Whether the replica's newest transaction files were deleted, so that Litestream would use their numbers again. A
   * restore then prefers the old data, until a new snapshot has a higher number than all of it.
   */
  #isPartlyDeleted = false
  #checkTimer: NodeJS.Timeout | undefined
  #uploadTimer: NodeJS.Timeout | undefined
  /** How often `#watchUpload` has restarted Litestream. */
  #abortedUploads = 0
  #isEnded = false
  /** Starts and stops follow each other. */
  #changes: Promise<unknown> = Promise.resolve()

  constructor(options: LitestreamOptions, deps: ReplicationDeps) {
    const { journal, limits } = deps
    const onError = (reason: string) => this.#report(reason)
    this.#deps = deps
    this.#walPages = Math.ceil(limits.walBytesMax / Number(deps.db().value('PRAGMA page_size')))
    this.#litestream = new Litestream({ ...options, journal, walPages: this.#walPages, onError })
    this.#schedule = new SnapshotSchedule(options, deps.directory)
    this.#guard = new ReplicaGuard(this.#litestream, replicaId(options.replica), deps.directory, () =>
      deps.db(),
    )
  }

  get #isIncomplete(): boolean {
    return this.#isPartlyDeleted || (this.#hasFoundGaps ?? this.#guard.hasFoundGaps)
  }

  /** When the replica was last up to date, in ms since 1970; undefined while it is not known to be restorable. */
  get uploadedAt(): number | undefined {
    return this.#isIncomplete ? undefined : this.#uploadedAt
  }

  /** Why recent commits may not be in the replica, if so. */
  get problem(): string | undefined {
    if (this.#isIncomplete) return this.#isPartlyDeleted ? PARTLY_DELETED : INCOMPLETE
    const since = this.#uploadedAt ?? this.#begunAt
    if (this.#lastError !== undefined && this.#lastError.at >= since) return this.#lastError.reason
    return Date.now() - since > LAG_MS_MAX
      ? `no upload has ended since ${new Date(since).toISOString()}`
      : undefined
  }

  /** @throws SetupError `JournalMissing` if the journal would replace another's replica; `InvalidDefinition` if Litestream cannot start. */
  begin(journal: Pick<Journal, 'putMetadataOnce'>, uniqueId: string): Promise<void> {
    return this.#inTurn(async () => {
      await this.#guard.claim(journal, uniqueId)
      await this.#checkAtStart()
      if (this.#guard.hasFoundGaps) this.#schedule.request()
      // After a crash, the connections may have mapped a longer index than Litestream would build.
      this.#deps.lockAgain()
      await this.#start()
      this.#checkLater()
    }).catch(refuseStart)
  }

  /**
   * Checks the replica before the start. An unreachable replica does not keep the runtime from starting, but one that
   * may have later commits does.
   */
  async #checkAtStart(tries = 1): Promise<void> {
    const guard = this.#guard
    try {
      await briefly(guard.check())
      // The check may still be running. The start waits for its end only if the replica may have later commits.
      if (guard.isPassed || !guard.mayBeStale) return
      this.#deps.onSlowStart()
      await guard.check()
    } catch (error) {
      if (error instanceof SetupError || tries === DOWNLOADS_MAX) throw error
      // `reset` needs no replica. So it throws for a wrong program or configuration, but not for an unreachable
      // replica.
      await this.#litestream.reset()
      this.#report((error as Error).message)
      if (guard.mayBeStale)
        await delay(this.#deps.limits.replicaSyncMs).then(() => this.#checkAtStart(tries + 1))
    }
  }

  /**
   * Stops Litestream, runs `work`, and starts Litestream again. `work` must open new connections to the journal. If it
   * fails, the start is tried later.
   */
  restartAround(work: () => Promise<void>): Promise<void> {
    if (this.#isEnded) return this.#inTurn(work)
    return this.#inTurn(async () => {
      try {
        await this.#stop()
        await this.#listAfterStop()
        await work()
      } catch (error) {
        this.#retryLater(error as Error)
        throw error
      }
      await this.#start().catch((error: Error) => this.#retryLater(error))
    })
  }

  /** Lets the writer continue. Call it before this thread blocks for the writer. */
  openGate(): void {
    if (this.#gate === undefined) return
    try {
      this.#pin ??= this.#newPin()
    } finally {
      this.#gate.open()
      this.#gate = undefined
    }
  }

  /** Uploads the last commits, and repairs the replica. Call it before the journal is closed. */
  end(): Promise<void> {
    this.#isEnded = true
    clearTimeout(this.#checkTimer)
    return this.#inTurn(async () => {
      await this.#stop()
      // Litestream was not running, or its last sync has failed, so the replica may lack the last commits.
      if (this.#failures > 0 && this.#deps.checkFiles())
        await this.#runOnce().catch(({ message }: Error) =>
          this.#report(`the last commits were not uploaded: ${message}`),
        )
      if (this.#uploadedAt !== undefined && this.#deps.checkFiles())
        await this.#repair().catch(({ message }: Error) =>
          this.#report(`could not check or repair the replica at the stop: ${message}`),
        )
      this.#litestream.close()
    })
  }

  /** At the stop, makes a new snapshot if the replica lacks files or another process has written to it. */
  async #repair(): Promise<void> {
    const state = await briefly(this.#inspect())
    if (state === undefined) throw new Error(`no response within ${GUARD_MS_MAX} ms`)
    if ((state === 'intact' && !this.#hadOtherWriter) || !this.#deps.checkFiles()) return
    this.#report(state === 'incomplete' ? INCOMPLETE : FOREIGN)
    this.#schedule.request()
    await this.#runOnce({ maySnapshot: true })
  }

  /** Lists the replica, and returns whether it lacks files, or was written by another process (`foreign`). */
  async #inspect(): Promise<'intact' | 'incomplete' | 'foreign'> {
    const base = this.#baseSnapshot
    if ((await this.#litestream.replica()).state !== 'complete') return 'incomplete'
    // `reusedNumbers` is exact only while no daemon runs, which is certain after the end.
    if (this.#isEnded && this.#litestream.reusedNumbers > 0) return 'incomplete'
    // If this runtime has begun a snapshot during the listing, a different newest snapshot proves nothing.
    const isKnown = base !== 0 && base === this.#baseSnapshot
    return isKnown && this.#litestream.newestSnapshot !== base ? 'foreign' : 'intact'
  }

  /** Starts and stops Litestream once more during the stop, which uploads the whole journal. */
  async #runOnce({ maySnapshot = false } = {}): Promise<void> {
    await briefly(this.#guard.check())
    if (!this.#guard.isPassed) throw new Error('the check of the replica has not ended')
    await this.#listAfterStop()
    if (!this.#deps.lockAgain()) throw new Error(BUSY)
    await this.#start(maySnapshot).finally(() => this.#stop())
  }

  /**
   * Lists the replica, so that the next start knows which files were deleted. That start reports an unreachable
   * replica.
   */
  async #listAfterStop(): Promise<void> {
    await briefly(this.#litestream.replica().catch(() => {}))
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#changes.then(change)
    this.#changes = done.catch(() => {})
    return done
  }

  /** Restarts Litestream, if the replica is reachable and may be written. After a failure it tries again later. */
  async #restart(): Promise<void> {
    if (this.#endIfLost()) return
    const stops = this.#stops
    const isCurrent = () => stops === this.#stops && !this.#isEnded
    try {
      await this.#guard.check()
      // During an outage, a restart could not succeed.
      await this.#litestream.replica()
    } catch (error) {
      if (error instanceof SetupError && error.code === 'JournalMissing') this.#deps.onRefused(error)
      else if (isCurrent()) this.#retryLater(error as Error)
      return
    }
    if (!isCurrent()) return
    const lock = async () => {
      if (!this.#deps.lockAgain()) throw new Error(BUSY)
    }
    // If `restartAround` fails, it has reported the error and scheduled another try.
    await this.restartAround(() => this.#afterReaders(lock)).catch(() => {})
  }

  /**
   * Runs `work` once the threads that read the journal have ended, or after `READERS_MS_MAX`. New queries wait
   * meanwhile.
   */
  #afterReaders(work: () => Promise<void>): Promise<void> {
    const { directory } = this.#deps
    return withoutQueries(directory, async () => {
      const timeout = delay(READERS_MS_MAX, undefined, { ref: false })
      await Promise.race([Promise.allSettled(readingThreads(directory)), timeout])
      await work()
    })
  }

  /**
   * Ends the replication if the runtime has lost its directory, and returns whether it did. An idle runtime makes no
   * commit at which it would notice the loss itself.
   */
  #endIfLost(): boolean {
    if (this.#deps.checkFiles()) return false
    this.#report('it was ended, since this runtime has lost its data directory')
    this.end().catch(({ message }: Error) => this.#report(message))
    return true
  }

  /**
   * Starts the daemon, after a snapshot if one is needed. If that is not possible now, it schedules a restart.
   * @param maySnapshot false skips a snapshot that is merely due. A partly deleted replica always gets one.
   */
  async #start(maySnapshot = !this.#isEnded): Promise<void> {
    if (!this.#guard.isPassed) return this.#restartLater()
    const { newestSnapshot, reusedNumbers } = this.#litestream
    this.#isPartlyDeleted = reusedNumbers > 0
    if (reusedNumbers > REUSED_NUMBERS_MAX) return this.#retryLater(new Error(PARTLY_DELETED))
    // The log must be emptied, or Litestream may find its last position there and continue although it has missed
    // commits. The result is 0 if a reader has prevented that.
    if (this.#deps.writing.run({ kind: 'empty-wal' }) === 0) return this.#retryLater(new Error(BUSY))
    this.#pin = this.#newPin()
    this.#baseSnapshot ||= newestSnapshot
    const needsSnapshot = newestSnapshot === 0 || this.#schedule.isDue(newestSnapshot)
    await (this.#isPartlyDeleted || (needsSnapshot && maySnapshot)
      ? briefly(this.#beginSnapshot())
      : this.#startDaemon())
  }

  /** Replaces the running daemon by a snapshot. Call it between two syncs. */
  async #interruptForSnapshot(): Promise<void> {
    let isLocked = false
    // The application may have dropped this process's file locks. An ending Litestream would then take itself for the
    // last connection, so the locks are taken again first. That needs the pin closed. Meanwhile the daemon's own read
    // lock keeps the log from being reused.
    await this.#afterReaders(async () => {
      this.#unpin()
      isLocked = this.#deps.lockAgain()
      this.#movePin()
    })
    if (!isLocked) {
      this.#schedule.postpone(RETRY_MS_MAX)
      return this.#syncAfter(0)
    }
    if (!(await this.#litestream.stop(({ message }) => this.#report(message))))
      throw new Error('it did not stop cleanly for a snapshot')
    void this.#beginSnapshot()
  }

  #beginSnapshot(): Promise<void> {
    this.#snapshotting = this.#snapshot()
      .catch((error: Error) => this.#retryLater(error))
      .finally(() => {
        this.#snapshotting = undefined
      })
    return this.#snapshotting
  }

  /** Makes a snapshot, lists the replica to see whether that has succeeded, and starts the daemon. */
  async #snapshot(): Promise<void> {
    const [litestream, { limits, onError }] = [this.#litestream, this.#deps]
    const before = litestream.newestSnapshot
    // In a partly deleted replica: the highest transaction number in the files that remain from before.
    const lastStale = this.#isPartlyDeleted ? litestream.newestTransaction : undefined
    this.#baseSnapshot = 0
    this.#watchUpload()
    let ended: Promise<boolean> | undefined
    const open = (): void => {
      ended = litestream.snapshot(limits.replicaOpenMsMax)
    }
    await this.#afterReaders(() => this.#whileWriterWaits(open)).finally(() => ended)
    if (this.#endIfLost()) return
    await litestream.reset()
    const listed = litestream.replica().then(() => {})
    await (this.#isEnded ? briefly(listed) : listed)
    const newest = litestream.newestSnapshot
    // Catching up with the stale files' numbers is not enough: they hide this copy unless its snapshot is past them.
    this.#isPartlyDeleted = litestream.reusedNumbers > 0 || (lastStale !== undefined && newest <= lastStale)
    if (this.#isPartlyDeleted) {
      this.#schedule.request()
      throw new Error(PARTLY_DELETED)
    }
    this.#baseSnapshot = newest
    if (newest === 0 && !this.#isEnded) throw new Error(NO_SNAPSHOT)
    // The snapshot of an unchanged journal replaces the last one under the same name, so the listing does not show it.
    // Then only `ended`, the process's own report, tells of its success.
    if (newest !== before || (await ended))
      await this.#schedule.noteMade(newest).catch(({ message }: Error) => onError(message))
    else {
      onError(NO_SNAPSHOT)
      this.#schedule.postpone(limits.replicaCheckMs)
    }
    await this.#startDaemon()
  }

  async #startDaemon(): Promise<void> {
    this.#watchUpload()
    await this.#litestream.start()
    const open = await this.#litestream.prepareOpen(this.#deps.limits.replicaOpenMsMax)
    await this.#afterReaders(() => this.#whileWriterWaits(open))
    this.#syncAfter(0)
  }

  /** Runs `work` while the writer thread waits at a gate, so that nothing is committed meanwhile. */
  async #whileWriterWaits(work: () => void): Promise<void> {
    try {
      // If this thread needs the writer during the wait, `openGate` clears `#gate`. The loop then closes a new gate.
      while (this.#gate === undefined) {
        this.#gate = new WriterGate()
        await this.#gate.close(this.#deps.writing)
      }
      work()
      // Litestream may have rebuilt the log's index, which then does not know the old pin. `openGate` makes a new pin.
      this.#unpin()
    } finally {
      this.openGate()
    }
  }

  async #stop(): Promise<void> {
    const onFailed = ({ message }: Error): void => {
      // This makes `end` run Litestream once more, to upload the last commits.
      this.#failures ||= 1
      if (this.#isEnded) this.#report(`its last sync has failed: ${message}`)
    }
    if (this.#snapshotting !== undefined) {
      if (this.#deps.checkFiles()) await briefly(this.#snapshotting)
      this.#litestream.abortSnapshot()
      await this.#snapshotting
    }
    this.#stops++
    clearTimeout(this.#uploadTimer)
    clearTimeout(this.#timer)
    try {
      this.openGate()
    } finally {
      await (this.#deps.checkFiles() ? this.#litestream.stop(onFailed) : this.#litestream.kill())
      this.#unpin()
      if (this.#deps.checkFiles()) await this.#guard.noteWrite(this.#deps.onError)
    }
  }

  #report(reason: string): void {
    this.#lastError = { at: Date.now(), reason }
    this.#deps.onError(reason)
  }

  #checkLater(): void {
    if (this.#isEnded) return
    const { replicaSyncMs, replicaCheckMs } = this.#deps.limits
    // If files were missing at the start, the first check comes early, since a new snapshot has probably repaired that.
    const isRecheck = this.#guard.hasFoundGaps && this.#hasFoundGaps === undefined
    const ms = isRecheck ? RECHECK_SYNCS * replicaSyncMs : replicaCheckMs
    this.#checkTimer = setTimeout(async () => {
      await this.#check().catch(({ message }: Error) => this.#isEnded || this.#report(message))
      this.#checkLater()
    }, ms)
  }

  /**
   * Checks the replica periodically. Litestream reports neither that it hangs, nor that files of its replica were
   * deleted or written by another process.
   */
  async #check(): Promise<void> {
    const hadFoundGaps = this.#hasFoundGaps
    // A snapshot deletes expired files, which a listing could take for a gap.
    if (this.#uploadedAt !== undefined && this.#snapshotting === undefined) {
      const state = await this.#inspect()
      this.#hasFoundGaps = state === 'incomplete'
      if (state === 'foreign' && !this.#isEnded) {
        this.#hadOtherWriter = true
        this.#report(FOREIGN)
        this.#schedule.request()
        return this.#restart()
      }
    }
    const { problem } = this
    if (this.#isEnded || problem === undefined) return
    this.#deps.onError(problem)
    // Gaps are repaired by a snapshot. It is requested only by the check that first finds them, since the snapshot may
    // take longer than the time between two checks.
    if (!this.#hasFoundGaps || hadFoundGaps) return
    this.#schedule.request()
    await this.#restart()
  }

  /**
   * Restarts Litestream unless an upload ends in time. An idle Litestream is not affected: with nothing to upload, it
   * reports the end of an upload at each sync. The time doubles with each restart, so that a long upload can finish.
   */
  #watchUpload(): void {
    const ms = Math.min(UPLOAD_MS_MAX, this.#deps.limits.replicaUploadMsMax * 2 ** this.#abortedUploads)
    const stops = this.#stops
    clearTimeout(this.#uploadTimer)
    const timer = setTimeout(async () => {
      // During an outage a restart cannot succeed, and only the running daemon keeps the log short.
      const replica = await this.#litestream.replica().catch(() => undefined)
      if (timer !== this.#uploadTimer || stops !== this.#stops || this.#isEnded) return
      if (replica === undefined) return this.#watchUpload()
      this.#abortedUploads++
      this.#report(`no upload has ended within ${ms} ms, so it is restarted`)
      if (this.#snapshotting === undefined) await this.#restart()
      else this.#litestream.abortSnapshot()
    }, ms).unref()
    this.#uploadTimer = timer
  }

  #retryLater({ message }: Error): void {
    this.#report(message)
    this.#restartLater()
  }

  #restartLater(): void {
    const ms = Math.min(RETRY_MS_MAX, this.#deps.limits.replicaSyncMs * 2 ** this.#failures++)
    clearTimeout(this.#timer)
    if (!this.#isEnded) this.#timer = setTimeout(() => this.#restart(), ms)
  }

  #syncAfter(ms: number): void {
    const stops = this.#stops
    const isCurrent = () => stops === this.#stops
    clearTimeout(this.#timer)
    this.#timer = setTimeout(async () => {
      if (this.#endIfLost()) return
      const nextAt = performance.now() + this.#deps.limits.replicaSyncMs
      try {
        await this.#sync(isCurrent)
        if (this.#isTimeForSnapshot())
          await this.#inTurn(async () => (isCurrent() ? this.#interruptForSnapshot() : undefined))
        else if (isCurrent()) this.#syncAfter(Math.max(0, nextAt - performance.now()))
      } catch (error) {
        if (isCurrent()) this.#retryLater(error as Error)
      }
    }, ms)
  }

  /** A snapshot waits while uploads are behind, since the daemon could not finish them at its stop. */
  #isTimeForSnapshot(): boolean {
    const isUpToDate = (this.#uploadedAt ?? 0) > Math.max(this.#lastError?.at ?? 0, Date.now() - GUARD_MS_MAX)
    return isUpToDate && this.#schedule.isDue(this.#litestream.newestSnapshot)
  }

  /**
   * Makes Litestream read the log. If the log is long, a second sync follows without the pin, while the writer waits.
   */
  async #sync(isCurrent: () => boolean): Promise<void> {
    const litestream = this.#litestream
    // A checkpoint copies up to the pin. So this sync does most of the copying, while commits continue.
    this.#movePin()
    await litestream.sync()
    const uploadedAt = (await litestream.uploadedAt()) ?? this.#uploadedAt
    if (uploadedAt !== this.#uploadedAt && isCurrent()) this.#watchUpload()
    this.#uploadedAt = uploadedAt
    this.#failures = 0
    if (isCurrent()) await this.#guard.noteWrite(this.#deps.onError)
    if (!isCurrent() || !this.#isLogLong()) return
    const gate = new WriterGate()
    this.#gate = gate
    // `openGate` may be called from elsewhere at any time. `#gate` is then no longer this gate, and the writer runs.
    const open = () => this.#gate === gate && this.openGate()
    let timeout: NodeJS.Timeout | undefined
    try {
      if (!(await gate.close(this.#deps.writing)) || this.#gate !== gate) return
      this.#unpin()
      const synced = litestream.sync()
      // The writer waits until the sync has ended, but no longer than `GATE_MS_MAX`.
      await new Promise((resolve, reject) => {
        timeout = setTimeout(resolve, GATE_MS_MAX)
        synced.then(resolve, reject)
      })
      open()
      await synced
    } finally {
      clearTimeout(timeout)
      open()
    }
  }

  #isLogLong(): boolean {
    const pages = this.#deps.db().get<{ log: number }>('PRAGMA wal_checkpoint(NOOP)')?.log ?? 0
    // `NOOP` only reports the log's length. That is negative while another connection makes a checkpoint, which it does
    // only with a long log.
    return pages < 0 || pages >= this.#walPages
  }

  #newPin(): Connection {
    const pin = connect(this.#deps.journal, { readOnly: true, durability: 'normal' })
    // `BEGIN` alone takes no lock. The pragma reads the database, which starts the read.
    return pin.exec('BEGIN; PRAGMA user_version')
  }

  #movePin(): void {
    const pin = this.#newPin()
    this.#unpin()
    this.#pin = pin
  }

  #unpin(): void {
    this.#pin?.close()
    this.#pin = undefined
  }
}
