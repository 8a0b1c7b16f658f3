/**
 * Compacts a journal while it is in use, by rewriting its file with only the live rows. That returns free pages to the
 * file system, and leaves nothing of deleted rows, which SQLite keeps in free pages and in the unused parts of others.
 *
 * 1. The writer applies all removals committed so far to rows and segments, and the blobs without references are deleted.
 * 2. A small file is vacuumed in place. A large one is copied in another thread (compact-copy.ts), while commits
 *    continue.
 * 3. The copy replaces the file. Only this step makes commits wait, and it does not depend on the size of the file.
 * 4. The old file is freed in steps.
 */
import { closeSync, mkdtempSync, openSync, readdirSync, rmSync, statfsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isJournalFull, SetupError, UnavailableError } from '#actors/errors/errors.ts'
import type { Compacted } from '#actors/ports/journal.ts'
import { isLocked } from '../files/database.ts'
import { IS_WINDOWS, type JournalFiles, journalFiles } from '../files/directory.ts'
import { compactionBytes, type FileSpace, megabytes } from '../files/file-space.ts'
import type { WrittenIndexPage } from '../sqlite/tables/attribute-text.ts'
import type { JournalLimits, JournalWriter } from '../sqlite/writer/journal-writer.ts'
import { readingThreads, withoutQueries } from '../threads/reading-threads.ts'
import { inWorker } from '../threads/start-thread.ts'
import { type CompactJob, inUse } from './compact-copy.ts'
import { releaseFile, syncWhileWriting } from './paced-io.ts'

// An erasure uses a compaction instead of SQLite's `secure_delete`, which would slow down every commit, and would not
// clean pages that were freed earlier.

const PREFIX = 'compacting-'
const RETRY_MS = 60_000
/** How long the compaction after an erasure waits for the caller who has asked for that erasure. */
const ERASURE_WAIT_MS = 10_000

/** Calls `rewrite` while no other program has the journal open. */
export type AroundCompaction = (rewrite: () => Promise<void>) => Promise<void>

export interface CompactionDeps {
  readonly files: JournalFiles
  readonly limits: JournalLimits
  readonly writing: JournalWriter
  /** No blob may be deleted while the copy is made, which only receives new ones. */
  readonly blobs: { collectAndPause(upTo: number): Promise<void>; resume(): void }
  /** Number of the last commit. */
  end(): number
  space(): FileSpace
  /** Whether the files may hold bytes of an erased actor. */
  hasErasure(): boolean
  materialize(): void
  /** Replaces the journal's file by the one in that directory, as `replaceByCopy` does. */
  replace(directory: string, replaced: number[]): void
  /**
   * Opens new connections. When any code in this process closes a descriptor of the journal's file, the operating
   * system drops SQLite's locks on that file, and only new connections take them again.
   */
  reopen(): void
  /** What else has the file open, and must be stopped while that is replaced. */
  around(): AroundCompaction | undefined
  onFailed(error: unknown): void
}

/** The journals of a process are copied one after the other, which bounds threads and disk space. */
let lastCopy: Promise<unknown> = Promise.resolve()

export class Compaction {
  /**
   * The last commit that the running compaction covers, or 0 if none runs. The commits up to it must be materialized
   * (written to the actors' tables) before the file is rewritten.
   */
  materializesUpTo = 0
  readonly #deps: CompactionDeps
  #running: Promise<Compacted> | undefined
  #onCleaned: (() => void) | undefined
  /** Attributes backfilled during the copy. They are in no commit, so they are written to the new file afterwards. */
  #attributes: WrittenIndexPage[] | undefined
  /** While this timer runs, only `run` starts a compaction. */
  #postponed: NodeJS.Timeout | undefined
  /** Descriptor of the journal's file. It stays open after a failed copy, since closing it would drop SQLite's locks. */
  #descriptor: number | undefined
  #isStopped = false
  #onFailed: ((error: unknown) => void) | undefined

  constructor(deps: CompactionDeps) {
    this.#deps = deps
    try {
      this.#removeCopies()
    } catch (error) {
      // The previous owner of the directory may still be copying.
      if (!IS_WINDOWS) throw error
    }
  }

  /** Resolves after a compaction that includes all commits so far. Concurrent calls share one. */
  async run(): Promise<Compacted> {
    const end = this.#deps.end()
    // A running compaction that began before the last commit does not cover it, so another must follow.
    while (this.#running !== undefined && this.materializesUpTo < end) await this.#running.catch(() => {})
    this.#running ??= this.#start()
    return await this.#running
  }

  get isRunning(): boolean {
    return this.#running !== undefined
  }

  /** Starts a compaction after an erasure, or when at least half of a large file is free. */
  runIfDue(): void {
    if (this.#isStopped || this.#running !== undefined || this.#postponed !== undefined) return
    const { bytes, freeBytes } = this.#deps.space()
    if (freeBytes >= Math.max(bytes / 2, this.#deps.limits.compactFreeBytesMin) || this.#deps.hasErasure())
      this.#running = this.#start()
  }

  /**
   * Leaves the next compaction to a call of `run`, but no longer than `ms`. One erasure may take several commits, and a
   * compaction that began after the first of them would have to be followed by another.
   */
  postpone(ms = ERASURE_WAIT_MS): void {
    this.#postponed ??= setTimeout(() => {
      this.#postponed = undefined
      this.runIfDue()
    }, ms).unref()
  }

  /** The writer has applied all removals that the running compaction waits for. */
  cleaned(): void {
    this.#onCleaned?.()
  }

  noteAttributes(page: WrittenIndexPage): void {
    this.#attributes?.push(page)
  }

  /** The running compaction fails, if it still waits for the writer. */
  fail(error: unknown): void {
    this.#onFailed?.(error)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#postponed)
    this.#onCleaned?.()
    // Windows removes no directory with open files. There the copy runs to its end, and is removed then.
    if (this.#running !== undefined && !IS_WINDOWS) this.#removeCopies()
  }

  /** Call once SQLite has closed the journal's file. */
  fileClosed(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor)
    this.#descriptor = undefined
  }

  #start(): Promise<Compacted> {
    const upTo = this.#deps.end()
    this.materializesUpTo = upTo
    clearTimeout(this.#postponed)
    this.#postponed = undefined
    // Not at once: the caller may be in the middle of a commit.
    const done = Promise.resolve()
      .then(() => this.#compact(upTo))
      .finally(() => {
        this.#running = undefined
        this.materializesUpTo = 0
      })
    // An erasure that was committed during this compaction needs another one.
    done
      .then(() => {
        if (!this.#isStopped && this.#deps.hasErasure()) this.runIfDue()
      })
      .catch((error: unknown) => this.#retryLater(error))
    return done
  }

  #retryLater(error: unknown): void {
    if (this.#isStopped) return
    this.#deps.onFailed(error)
    this.postpone(RETRY_MS)
  }

  async #compact(upTo: number): Promise<Compacted> {
    const { writing, limits } = this.#deps
    this.#assertRunning()
    const bytesBefore = this.#deps.space().bytes
    try {
      // A writer without `reopen` has no connection of its own that it could move to a new file.
      if (writing.reopen === undefined || bytesBefore <= limits.compactInPlaceBytesMax)
        await this.#vacuum(upTo)
      else {
        const copy = lastCopy.then(() => this.#copy(upTo))
        lastCopy = copy.catch(() => {})
        await copy
      }
    } catch (error) {
      // If the journal was closed meanwhile, the caller is told that, and not the error that the closing has caused.
      this.#assertRunning()
      throw isLocked(error) ? inUse(this.#deps.files.journal) : this.#withSpaceNeeded(error)
    } finally {
      this.#attributes = undefined
      // A closed journal has no blobs or writer to resume.
      this.#assertRunning()
      this.#deps.blobs.resume()
      writing.endCompaction()
    }
    return { bytesBefore, bytesAfter: this.#deps.space().bytes }
  }

  /** Adds to a disk-full error of the copy how much space is needed. The writer's errors already say so. */
  #withSpaceNeeded(error: unknown): unknown {
    if (!isJournalFull(error) || error.details?.bytesToCompact !== undefined) return error
    // Commits continue during the copy, so both the journal and the copy have a write-ahead log.
    const bytesToCompact = compactionBytes(this.#deps.space()) + 2 * this.#deps.limits.walBytesMax
    const message = `${error.message}. Erase and compact need ${megabytes(bytesToCompact)} of free space`
    return new SetupError('JournalFull', message, { ...error.details, bytesToCompact }, error)
  }

  /**
   * Does step 1: waits until the writer has applied the removals up to a commit, and then deletes unreferenced blobs.
   */
  async #clean(upTo: number): Promise<void> {
    this.#assertRunning()
    await new Promise<void>((resolve, reject) => {
      this.#onCleaned = resolve
      this.#onFailed = reject
      this.#deps.writing.beginCompaction(upTo)
      this.#deps.materialize()
    })
    this.#assertRunning()
    await this.#deps.blobs.collectAndPause(upTo)
    this.#assertRunning()
  }

  async #vacuum(upTo: number): Promise<void> {
    const { writing, files } = this.#deps
    await this.#clean(upTo)
    await this.#exclusively(
      async () => {},
      () => {
        // The result is 0 if a reader kept the write-ahead log from being emptied.
        if (writing.run({ kind: 'vacuum', upTo }) === 0) throw inUse(files.journal)
        // The hook restarts Litestream next, which must find the journal locked. The locks may have been dropped.
        if (this.#deps.around() !== undefined) this.#deps.reopen()
      },
    )
  }

  /**
   * Calls `prepare` one or more times, and then `finish` once, at a moment when no thread reads the journal. `finish`
   * rewrites or replaces the file. For a vacuum, `prepare` does nothing. For a copy, its first call makes the copy, and
   * each later call only adds the commits that came since.
   *
   * Without an `around` hook, `#afterReaders` makes all these calls. A hook keeps other programs, such as Litestream,
   * away from the journal while its argument runs. So the first, long call of `prepare` comes before the hook, while
   * replication continues, and `#afterReaders` runs inside the hook.
   */
  async #exclusively(prepare: () => Promise<void>, finish: () => void): Promise<void> {
    const around = this.#deps.around()
    const rewrite = () =>
      this.#afterReaders(prepare, () => {
        finish()
        // Delete Litestream's local files, as `litestream reset` does. They describe the old file, and may hold erased
        // data.
        rmSync(this.#deps.files.litestreamPages, { recursive: true, force: true })
      })
    if (around === undefined) return rewrite()
    await prepare()
    await Promise.allSettled(readingThreads(this.#deps.files.directory))
    // A hook that the user has written may call its argument twice, or after it has returned. `once` starts the rewrite
    // at most once, and only while the hook runs.
    let rewritten: Promise<void> | undefined
    let isOver = false
    const once = async () => {
      if (!isOver) rewritten ??= rewrite()
      await rewritten
    }
    try {
      await around(once)
    } finally {
      isOver = true
      // A hook may swallow its error, or not wait for it.
      await rewritten
    }
    if (rewritten === undefined)
      throw new SetupError(
        'InvalidDefinition',
        "'aroundCompaction' has returned without calling its argument",
      )
  }

  /**
   * Repeats `prepare` until no thread reads the journal at its end, and then calls `finish` at once. From the second
   * try on, new queries must wait.
   */
  async #afterReaders(prepare: () => Promise<void>, finish: () => void): Promise<void> {
    const { directory } = this.#deps.files
    const tryOnce = async () => {
      await Promise.allSettled(readingThreads(directory))
      await prepare()
      this.#assertRunning()
      if (readingThreads(directory).length > 0) return false
      finish()
      return true
    }
    if (await tryOnce()) return
    // The reader may be a backup, which takes long. So it is awaited before queries are held back.
    await Promise.allSettled(readingThreads(directory))
    await withoutQueries(directory, async () => {
      while (!(await tryOnce()));
    })
  }

  async #copy(upTo: number): Promise<void> {
    const { files, limits, writing } = this.#deps
    const attributes: WrittenIndexPage[] = []
    this.#attributes = attributes
    await this.#clean(upTo)
    this.#assertSpace()
    this.#descriptor ??= openSync(files.journal, 'r+')
    const descriptor = this.#descriptor
    const to = mkdtempSync(join(files.directory, PREFIX))
    const job: Omit<CompactJob, 'synced'> = {
      kind: 'compact',
      from: files.directory,
      to,
      descriptor,
      upTo,
      limits,
    }
    // `replace` leaves the old files open and adds their descriptors here, so that they can be freed in steps (step 4).
    const replaced: number[] = []
    try {
      const replace = () => {
        // Windows replaces no file that is open, and closing one drops no locks there.
        if (IS_WINDOWS) this.fileClosed()
        this.#deps.replace(to, replaced)
        this.fileClosed()
        for (const page of attributes) writing.runLater({ kind: 'attributes', page })
      }
      await this.#exclusively(() => copyInThread(job), replace)
    } finally {
      for (const file of replaced) await releaseFile(file, () => this.#isStopped)
      await rm(to, { recursive: true, force: true })
    }
  }

  #assertSpace(): void {
    const { directory, journal: file } = this.#deps.files
    const { bavail, bsize } = statfsSync(directory)
    const [needed, available] = [compactionBytes(this.#deps.space()), bavail * bsize]
    if (available >= needed) return
    const message = `not enough disk space to compact ${file}: the copy needs ${needed} bytes, but only ${available} are free`
    throw new SetupError('JournalFull', message, { file, needed, available })
  }

  #assertRunning(): void {
    if (this.#isStopped) throw new UnavailableError('the journal was closed before its compaction ended')
  }

  #removeCopies(): void {
    const { directory } = this.#deps.files
    for (const name of readdirSync(directory))
      if (name.startsWith(PREFIX))
        rmSync(join(directory, name), { recursive: true, force: true, maxRetries: 3 })
  }
}

/**
 * Runs the copying thread, and keeps syncing the two files that it writes: the copy, and the journal in WAL
 * checkpoints.
 */
async function copyInThread(job: Omit<CompactJob, 'synced'>): Promise<void> {
  const copy = openSync(journalFiles(job.to).journal, 'a')
  try {
    await syncWhileWriting(copy, synced =>
      syncWhileWriting(job.descriptor, () => inWorker('copy', { ...job, synced }, 'a compaction')),
    )
  } finally {
    closeSync(copy)
  }
}
