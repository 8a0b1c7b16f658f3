/**
 * Continuous backup: keeps Litestream running beside a journal, has it sync each second, and stops it while a compaction replaces the file.
 *
 * Litestream makes the WAL checkpoints. Before 0.5.15 it does not exclude writers from them, so under load the log is never reused, and a
 * transaction right before a checkpoint may not be replicated. So an open read, the pin, keeps SQLite from reusing the log. It is released
 * only for a sync during which the writer waits at a gate.
 *
 * Invariants: while Litestream runs, the log is pinned or the writer waits. Before it starts, the log is emptied, and the journal has
 * new connections. While it opens the journal, no thread uses the log's index: if the host has dropped the locks, Litestream truncates the
 * index and builds it again, and an access in between would kill this process with SIGBUS.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { SetupError } from '../../actors/errors/errors.js'
import type { Journal } from '../../actors/ports/journal.js'
import { type Connection, connect } from '../files/database.js'
import type { JournalLimits, JournalWriter } from '../sqlite/writer/journal-writer.js'
import { WriterGate } from '../sqlite/writer/writer-gate.js'
import { readingThreads, withoutQueries } from '../threads/reading-threads.js'
import { Litestream, type LitestreamOptions, replicaId } from './litestream.js'
import { ReplicaGuard } from './replica-guard.js'

/** Longest time for which commits wait for a WAL checkpoint. */
const GATE_MS_MAX = 1_000
/** Longest time for which new queries wait for a restart. */
const READERS_MS_MAX = 2_000
const RETRY_MS_MAX = 60_000
const LAG_MS_MAX = 60_000
/** Longest time for which the start or the stop of a runtime waits for the check of its replica. */
const GUARD_MS_MAX = 5_000
/** Syncs after which a replica that was incomplete at the start is checked again. */
const RECHECK_SYNCS = 10
const BUSY = 'it cannot start during a backup, a compaction or another long read of the journal'
const INCOMPLETE = 'files of the replica are missing, so it cannot be restored until the next snapshot'

export interface ReplicationDeps {
  readonly directory: string
  readonly journal: string
  readonly limits: JournalLimits
  readonly writing: JournalWriter
  /** The journal's connection for reads. */
  db(): Connection
  /** Opens new connections. False if the journal is in use by a thread or a compaction. */
  lockAgain(): boolean
  /** Whether the files are still this journal's. If not, it accepts no more commits. */
  hasFiles(): boolean
  onError(reason: string): void
}

export class Replication {
  readonly #deps: ReplicationDeps
  readonly #litestream: Litestream
  readonly #newLitestream: () => Litestream
  readonly #guard: ReplicaGuard
  readonly #walPages: number
  #pin: Connection | undefined
  #gate: WriterGate | undefined
  #timer: NodeJS.Timeout | undefined
  /** Counts stops, so that a sync which was overtaken by one does nothing more. */
  #stops = 0
  #failures = 0
  readonly #begunAt = Date.now()
  #uploadedAt: number | undefined
  #lastError: { readonly at: number; readonly reason: string } | undefined
  /** The result of the last periodic check. */
  #hasFoundGaps: boolean | undefined
  #checkTimer: NodeJS.Timeout | undefined
  #isEnded = false
  /** Starts and stops follow each other. */
  #changes: Promise<unknown> = Promise.resolve()

  constructor(options: LitestreamOptions, deps: ReplicationDeps) {
    const { journal, limits } = deps
    const onError = (reason: string) => this.#report(reason)
    this.#deps = deps
    this.#walPages = Math.ceil(limits.walBytesMax / Number(deps.db().value('PRAGMA page_size')))
    this.#newLitestream = () => new Litestream({ ...options, journal, walPages: this.#walPages, onError })
    this.#litestream = this.#newLitestream()
    this.#guard = new ReplicaGuard(this.#litestream, replicaId(options.replica), deps.directory, () =>
      deps.db(),
    )
  }

  get #isIncomplete(): boolean {
    return this.#hasFoundGaps ?? this.#guard.hasFoundGaps
  }

  /** When the replica was last up to date, in ms since 1970; undefined while it is not known to be restorable. */
  get uploadedAt(): number | undefined {
    return this.#isIncomplete ? undefined : this.#uploadedAt
  }

  /** Why recent commits may not be in the replica, if so. */
  get problem(): string | undefined {
    if (this.#isIncomplete) return INCOMPLETE
    const since = this.#uploadedAt ?? this.#begunAt
    if (this.#lastError !== undefined && this.#lastError.at >= since) return this.#lastError.reason
    return Date.now() - since > LAG_MS_MAX
      ? `no upload has ended since ${new Date(since).toISOString()}`
      : undefined
  }

  /** @throws SetupError `JournalMissing` if the journal would replace another's replica; `InvalidDefinition` if Litestream cannot start. */
  begin(journal: Pick<Journal, 'fingerprint'>, uniqueId: string): Promise<void> {
    return this.#inTurn(async () => {
      await this.#guard.claim(journal, uniqueId)
      // A replica that is slow or unreachable does not keep the runtime from starting.
      await this.#checkBriefly().catch(async (error: Error) => {
        if (error instanceof SetupError) throw error
        await this.#litestream.reset()
        this.#report(error.message)
      })
      // After a crash, the connections may have mapped a longer index than Litestream would build.
      this.#deps.lockAgain()
      await this.#start()
      this.#checkLater()
    }).catch((error: Error) => {
      if (error instanceof SetupError) throw error
      throw new SetupError('InvalidDefinition', `cannot run Litestream: ${error.message}`)
    })
  }

  /** Stops Litestream, runs `work`, which must open new connections, and starts Litestream anew: later, if `work` fails. */
  restartAround(work: () => Promise<void>): Promise<void> {
    if (this.#isEnded) return this.#inTurn(work)
    return this.#inTurn(async () => {
      try {
        await this.#stop()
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

  /** Uploads the last commits. Call it before the journal is closed. */
  end(): Promise<void> {
    this.#isEnded = true
    clearTimeout(this.#checkTimer)
    return this.#inTurn(async () => {
      await this.#stop()
      if (this.#failures > 0 && this.#deps.hasFiles())
        await this.#runOnce().catch(({ message }: Error) =>
          this.#report(`the last commits were not uploaded: ${message}`),
        )
      this.#litestream.close()
    })
  }

  /** Reports files that were deleted since the last check. Call it once the journal is closed, so that no successor waits for it. */
  async checkAfterEnd(): Promise<void> {
    if (this.#uploadedAt === undefined) return
    let litestream: Litestream | undefined
    const timeout = setTimeout(() => litestream?.close(), GUARD_MS_MAX)
    try {
      litestream = this.#newLitestream()
      if ((await litestream.replica()).state !== 'complete') this.#report(INCOMPLETE)
    } catch (error) {
      this.#report(`could not check the replica at the stop: ${(error as Error).message}`)
    } finally {
      clearTimeout(timeout)
      litestream?.close()
    }
  }

  /** For a Litestream that has failed. */
  async #runOnce(): Promise<void> {
    await this.#checkBriefly()
    if (!this.#guard.isPassed) throw new Error('the check of the replica has not ended')
    if (!this.#deps.lockAgain()) throw new Error(BUSY)
    await this.#start().finally(() => this.#stop())
  }

  #checkBriefly(): Promise<void> {
    return Promise.race([this.#guard.check(), delay(GUARD_MS_MAX, undefined, { ref: false })])
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#changes.then(change)
    this.#changes = done.catch(() => {})
    return done
  }

  async #restart(): Promise<void> {
    if (this.#endIfLost()) return
    const stops = this.#stops
    const isCurrent = () => stops === this.#stops && !this.#isEnded
    await this.#guard.check().catch((error: Error) => isCurrent() && this.#retryLater(error))
    if (!isCurrent() || !this.#guard.isPassed) return
    const lock = async () => {
      if (!this.#deps.lockAgain()) throw new Error(BUSY)
    }
    // It has reported a failure, and tries again.
    await this.restartAround(() => this.#afterReaders(lock)).catch(() => {})
  }

  #afterReaders(work: () => Promise<void>): Promise<void> {
    const { directory } = this.#deps
    return withoutQueries(directory, async () => {
      const timeout = delay(READERS_MS_MAX, undefined, { ref: false })
      await Promise.race([Promise.allSettled(readingThreads(directory)), timeout])
      await work()
    })
  }

  /** An idle runtime makes no commit at which it would notice. */
  #endIfLost(): boolean {
    if (this.#deps.hasFiles()) return false
    this.#report('it was ended, since this runtime has lost its data directory')
    this.end().catch(({ message }: Error) => this.#report(message))
    return true
  }

  async #start(): Promise<void> {
    if (!this.#guard.isPassed) return this.#restartLater()
    // Otherwise Litestream may find its last position in the log, and continue there although it has missed commits.
    if (this.#deps.writing.run({ kind: 'empty-wal' }) === 0) return this.#retryLater(new Error(BUSY))
    this.#pin = this.#newPin()
    await this.#litestream.start()
    const open = await this.#litestream.prepareOpen(this.#deps.limits.replicaOpenMsMax)
    await this.#afterReaders(() => this.#whileWriterWaits(open))
    this.#syncAfter(0)
  }

  async #whileWriterWaits(work: () => void): Promise<void> {
    try {
      // This thread opens the gate if it needs the writer meanwhile.
      while (this.#gate === undefined) {
        this.#gate = new WriterGate()
        await this.#gate.close(this.#deps.writing)
      }
      work()
      // A new index does not know the old pin.
      this.#unpin()
    } finally {
      this.openGate()
    }
  }

  async #stop(): Promise<void> {
    const onFailed = ({ message }: Error): void => {
      this.#failures ||= 1
      if (this.#isEnded) this.#report(`its last sync has failed: ${message}`)
    }
    this.#stops++
    clearTimeout(this.#timer)
    try {
      this.openGate()
    } finally {
      await (this.#deps.hasFiles() ? this.#litestream.stop(onFailed) : this.#litestream.kill())
      this.#unpin()
      if (this.#deps.hasFiles()) await this.#guard.noteWrite(this.#deps.onError)
    }
  }

  #report(reason: string): void {
    this.#lastError = { at: Date.now(), reason }
    this.#deps.onError(reason)
  }

  #checkLater(): void {
    if (this.#isEnded) return
    const { replicaSyncMs, replicaCheckMs } = this.#deps.limits
    const isRecheck = this.#guard.hasFoundGaps && this.#hasFoundGaps === undefined
    const ms = isRecheck ? RECHECK_SYNCS * replicaSyncMs : replicaCheckMs
    this.#checkTimer = setTimeout(async () => {
      await this.#check().catch(({ message }: Error) => this.#isEnded || this.#report(message))
      this.#checkLater()
    }, ms)
  }

  /** Litestream reports neither that it hangs, nor that files of its replica were deleted. At a start it replaces a missing snapshot. */
  async #check(): Promise<void> {
    const hadFoundGaps = this.#hasFoundGaps
    if (this.#uploadedAt !== undefined)
      this.#hasFoundGaps = (await this.#litestream.replica()).state !== 'complete'
    const { problem } = this
    if (this.#isEnded || problem === undefined) return
    this.#deps.onError(problem)
    // Only once, since the snapshot may take longer than the time between two checks.
    if (this.#hasFoundGaps && !hadFoundGaps) await this.#restart()
  }

  #retryLater({ message }: Error): void {
    this.#report(message)
    this.#restartLater()
  }

  #restartLater(): void {
    if (this.#isEnded) return
    const ms = Math.min(RETRY_MS_MAX, this.#deps.limits.replicaSyncMs * 2 ** this.#failures++)
    this.#timer = setTimeout(() => this.#restart(), ms)
  }

  #syncAfter(ms: number): void {
    const stops = this.#stops
    const isCurrent = () => stops === this.#stops
    this.#timer = setTimeout(async () => {
      if (this.#endIfLost()) return
      const nextAt = performance.now() + this.#deps.limits.replicaSyncMs
      try {
        await this.#sync(isCurrent)
        if (isCurrent()) this.#syncAfter(Math.max(0, nextAt - performance.now()))
      } catch (error) {
        if (isCurrent()) this.#retryLater(error as Error)
      }
    }, ms)
  }

  async #sync(isCurrent: () => boolean): Promise<void> {
    const litestream = this.#litestream
    // A checkpoint copies up to the pin. So this sync does most of the copying, while commits continue.
    if (!litestream.isSnapshotting) this.#movePin()
    await litestream.sync()
    this.#uploadedAt = (await litestream.uploadedAt()) ?? this.#uploadedAt
    this.#failures = 0
    if (isCurrent()) await this.#guard.noteWrite(this.#deps.onError)
    if (!isCurrent() || !this.#isLogLong()) return
    const gate = new WriterGate()
    this.#gate = gate
    const open = () => this.#gate === gate && this.openGate()
    let timeout: NodeJS.Timeout | undefined
    try {
      if (!(await gate.close(this.#deps.writing)) || this.#gate !== gate || litestream.isSnapshotting) return
      this.#unpin()
      const synced = litestream.sync()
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
    // Unknown while another connection makes a checkpoint, which it does only with a long log.
    return pages < 0 || pages >= this.#walPages
  }

  #newPin(): Connection {
    const pin = connect(this.#deps.journal, { readOnly: true, durability: 'normal' })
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
