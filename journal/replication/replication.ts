/**
 * Continuous backup: keeps Litestream running beside a journal, has it sync each second, and stops it while a compaction replaces the file.
 *
 * Litestream makes the WAL checkpoints. Before 0.5.15 it does not exclude writers from them, so under load the log is never reused, and a
 * transaction right before a checkpoint may not be replicated. So an open read, the pin, keeps SQLite from reusing the log. It is released
 * only for a sync during which the writer waits at a gate.
 *
 * Invariants: while Litestream runs, the log is pinned or the writer waits. Before it starts, the log is emptied.
 */
import { SetupError } from '../../actors/errors/errors.js'
import { type Connection, connect } from '../files/database.js'
import type { JournalLimits, JournalWriter } from '../sqlite/writer/journal-writer.js'
import { WriterGate } from '../sqlite/writer/writer-gate.js'
import { Litestream, type LitestreamOptions } from './litestream.js'

/** Longest time for which commits wait for a WAL checkpoint. */
const GATE_MS_MAX = 1_000
const RETRY_MS_MAX = 60_000

export interface ReplicationDeps {
  readonly journal: string
  readonly limits: JournalLimits
  readonly writing: JournalWriter
  /** The journal's connection for reads. */
  db(): Connection
  /** The host may have dropped the journal's locks. A new Litestream would then truncate the log's index, which kills this process. */
  lockAgain(): void
  onError(reason: string): void
}

export class Replication {
  /** When the replica was last up to date, in ms since 1970; undefined before the first upload. */
  uploadedAt: number | undefined
  readonly #deps: ReplicationDeps
  readonly #litestream: Litestream
  readonly #walPages: number
  #pin: Connection | undefined
  #gate: WriterGate | undefined
  #timer: NodeJS.Timeout | undefined
  /** Counts stops, so that a sync which was overtaken by one does nothing more. */
  #stops = 0
  #failures = 0
  #isEnded = false
  /** Starts and stops follow each other. */
  #changes: Promise<unknown> = Promise.resolve()

  constructor(options: LitestreamOptions, deps: ReplicationDeps) {
    const { journal, limits, onError } = deps
    this.#deps = deps
    this.#walPages = Math.ceil(limits.walBytesMax / Number(deps.db().value('PRAGMA page_size')))
    this.#litestream = new Litestream({ ...options, journal, walPages: this.#walPages, onError })
  }

  /** @throws SetupError `JournalMissing` if an empty journal would replace the replica; `InvalidDefinition` if Litestream cannot start. */
  begin(isEmpty: boolean): Promise<void> {
    const { journal: file } = this.#deps
    return this.#inTurn(async () => {
      try {
        if (!isEmpty || !(await this.#litestream.hasForeignReplica())) return await this.#start()
      } catch (error) {
        throw new SetupError('InvalidDefinition', `cannot run Litestream: ${(error as Error).message}`)
      }
      const advice = "restore that with 'litestream restore' and 'perdure restore', or name another replica"
      throw new SetupError('JournalMissing', `${file} is empty, but its replica is not: ${advice}`, { file })
    })
  }

  /** Stops Litestream, runs `work`, and starts Litestream anew. */
  restartAround(work: () => Promise<void>): Promise<void> {
    if (this.#isEnded) return this.#inTurn(work)
    return this.#inTurn(async () => {
      await this.#stop()
      try {
        await work()
      } finally {
        await this.#start().catch((error: Error) => this.#retryLater(error))
      }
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
    return this.#inTurn(async () => {
      await this.#stop()
      this.#litestream.close()
    })
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#changes.then(change)
    this.#changes = done.catch(() => {})
    return done
  }

  async #start(): Promise<void> {
    // Otherwise Litestream may find its last position in the log, and continue there although it has missed commits.
    if (this.#deps.writing.run({ kind: 'empty-wal' }) === 0)
      return this.#retryLater(
        new Error('it cannot start during a backup or another long read of the journal'),
      )
    this.#pin = this.#newPin()
    await this.#litestream.start()
    this.#syncAfter(0)
  }

  async #stop(): Promise<void> {
    this.#stops++
    clearTimeout(this.#timer)
    this.openGate()
    await this.#litestream.stop()
    this.#unpin()
  }

  #retryLater({ message }: Error): void {
    this.#deps.onError(message)
    if (this.#isEnded) return
    const ms = Math.min(RETRY_MS_MAX, this.#deps.limits.replicaSyncMs * 2 ** this.#failures++)
    const restart = () =>
      this.restartAround(async () => this.#deps.lockAgain()).catch((error: Error) => this.#retryLater(error))
    this.#timer = setTimeout(restart, ms)
  }

  #syncAfter(ms: number): void {
    const stops = this.#stops
    const isCurrent = () => stops === this.#stops
    this.#timer = setTimeout(async () => {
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
    this.uploadedAt = (await litestream.uploadedAt()) ?? this.uploadedAt
    this.#failures = 0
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
