/**
 * Keeps a journal from overwriting a replica that another directory has written. Litestream would take the journal for
 * the replica's newest state. Two things tell whose the replica is:
 * - The marker is a random value that a journal stores for each location that it was replicated to. The replica is a
 *   copy of the journal, so it has the same marker.
 * - A file in the directory has the time of the last write to that location. A restored directory has none.
 *
 * The replica is downloaded and compared only if it has files of unknown origin that are later than that time, or if
 * there is no such file.
 */
import { constants, existsSync, readFileSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { type Connection, fileBytes, openDatabase } from '../files/database.ts'
import { type JournalFiles, journalFiles } from '../files/directory.ts'
import { PRIVATE_FILE } from '../files/private-files.ts'
import { endOf } from '../sqlite/memtable/load.ts'
import { readFingerprint } from '../sqlite/tables/facts.ts'
import { SegmentTable } from '../sqlite/tables/segment-table.ts'
import { Litestream, type LitestreamOptions, type ReplicaFile, SNAPSHOT_LEVEL } from './litestream.ts'

/** The scope of the metadata that holds the markers. Backups and restores carry metadata along. */
const MARKER_SCOPE = '$replica'

const ADVICE =
  "restore the replica into an empty directory with 'perdure restore REPLICA_URL DIRECTORY', or name an empty replica to continue with this directory"
const RESTORED_ADVICE =
  "for a drill, run it without 'litestream' or with an empty replica. To give up those commits, stop the original and restore again with --replace-replica"

export function refuseStart(error: Error): never {
  if (error instanceof SetupError) throw error
  throw new SetupError('InvalidDefinition', `cannot run Litestream: ${error.message}`)
}

/** Refuses a new directory before a journal is created in it, which would be in the way of a restore. @throws SetupError */
export async function assertNothingToRestore(directory: string, options: LitestreamOptions): Promise<void> {
  const { journal: file } = journalFiles(directory)
  if (existsSync(file)) return
  // This instance only lists the replica, so `walPages` does not matter.
  const litestream = new Litestream({ ...options, journal: file, walPages: 1, onError() {} })
  const { state } = await litestream
    .replica()
    .catch(refuseStart)
    .finally(() => litestream.close())
  if (state !== 'empty')
    throw new SetupError('JournalMissing', `${file} is missing, but its replica is not empty: ${ADVICE}`, {
      file,
    })
}

export class ReplicaGuard {
  /** Whether the journal may be replicated. */
  isPassed = false
  /** Whether files of the replica were missing at the check. */
  hasFoundGaps = false
  /** Whether the replica has files that may hold commits which this directory lacks and must not give up. */
  mayBeStale = false
  readonly #litestream: Litestream
  readonly #replicaId: string
  readonly #files: JournalFiles
  readonly #db: () => Connection
  readonly #lastWriteFile: string
  #hasRecordingFailed = false
  /**
   * The comparison that all calls of `check` share. A refusal stays here. After another failure the next call retries.
   */
  #checked: Promise<void> | undefined

  constructor(litestream: Litestream, replicaId: string, directory: string, db: () => Connection) {
    this.#litestream = litestream
    this.#replicaId = replicaId
    this.#files = journalFiles(directory)
    this.#db = db
    this.#lastWriteFile = join(directory, `replicated-${replicaId.slice(0, 16)}`)
  }

  /**
   * Gives a journal its marker for this location, if it has none yet.
   * @throws SetupError `JournalMissing` if it has none and the replica is not empty; Litestream's errors
   */
  async claim(journal: Pick<Journal, 'putMetadataOnce'>, marker: string): Promise<void> {
    if (this.#markerIn(this.#db()) !== undefined) return
    if ((await this.#litestream.replica()).state !== 'empty')
      throw this.#refusal('was never replicated to this location, but its replica is not empty')
    journal.putMetadataOnce(MARKER_SCOPE, this.#replicaId, marker)
    this.isPassed = true
  }

  /** @throws SetupError `JournalMissing`, which is final; Litestream's errors */
  async check(): Promise<void> {
    if (this.isPassed) return
    this.#checked ??= this.#compare().catch((error: Error) => {
      if (error instanceof SetupError && error.code === 'JournalMissing') throw error
      this.#checked = undefined
      const remedy = 'if it is damaged, and no other host has run in the meantime, name an empty one'
      throw new Error(`cannot read the replica; ${remedy}: ${error.message}`)
    })
    await this.#checked
    this.isPassed = true
  }

  /**
   * Notes the time at which this directory last wrote to the replica. A lost or outdated file costs only a download.
   */
  async noteWrite(onError: (reason: string) => void): Promise<void> {
    // Replication also stops after a refused or unfinished check. The time of that stop would make the next start take
    // another directory's files for this one's.
    if (!this.isPassed) return
    // The file is overwritten without being truncated, so that a crash cannot leave it empty.
    const flag = constants.O_WRONLY | constants.O_CREAT
    try {
      await writeFile(this.#lastWriteFile, String(Date.now()), { flag, mode: PRIVATE_FILE })
      this.#hasRecordingFailed = false
    } catch (error) {
      if (!this.#hasRecordingFailed)
        onError(`could not note the upload, so the next start downloads the replica: ${String(error)}`)
      this.#hasRecordingFailed = true
    }
  }

  /** Makes sure that replicating this journal loses no commit of the replica. It downloads the replica if in doubt. */
  async #compare(): Promise<void> {
    const { state, files } = await this.#litestream.replica()
    this.hasFoundGaps = state === 'incomplete'
    const isRestored = !existsSync(this.#lastWriteFile)
    // An empty or incomplete replica cannot be restored, so there is nothing to download and compare.
    if (state !== 'complete' || (!isRestored && this.#hasWrittenAll(files))) return
    // A restored directory may give up the replica's later commits, unless the restore has left the file `keepReplica`.
    // A restore from a replica writes that file unless it is given `--replace-replica`.
    this.mayBeStale = !isRestored || existsSync(this.#files.keepReplica)
    // The download goes into Litestream's local folder. If this process is killed meanwhile, an erasure or Litestream's
    // next start removes the copy.
    const folder = join(this.#files.litestreamPages, 'download')
    const file = join(folder, 'replica.db')
    let replica: Connection | undefined
    try {
      rmSync(folder, { recursive: true, force: true })
      await this.#litestream.download(file)
      replica = openDatabase(file, { fileMustExist: true })
      if (this.#markerIn(replica) !== this.#markerIn(this.#db()))
        throw this.#refusal('was replicated to this location, but the replica is now that of another journal')
      if (this.#hasCommitsOf(replica)) return
      if (!isRestored) throw this.#refusal('lacks commits that another directory has added to its replica')
      // Any other restore gives up the later commits.
      if (existsSync(this.#files.keepReplica))
        throw this.#refusal('was restored, and lacks later commits of its replica', RESTORED_ADVICE)
    } finally {
      replica?.close()
      rmSync(folder, { recursive: true, force: true })
    }
  }

  /**
   * Returns whether this directory has written all files of the replica. A file is its own if it is not later than the
   * last noted write. The last uploads before a crash are later, but Litestream's local files still have them. Another
   * directory would have begun with a copy of its whole journal and a snapshot, and would have the newest transaction.
   */
  #hasWrittenAll(files: readonly ReplicaFile[]): boolean {
    const notedAt = Number(readFileSync(this.#lastWriteFile, 'utf8'))
    if (Number.isNaN(notedAt)) return false
    const isLocal = ({ level, name, bytes }: ReplicaFile) =>
      level === 0 && bytes > 0 && fileBytes(join(this.#files.litestreamPages, '0', name)) === bytes
    const newestLocal = files.filter(isLocal).reduce((newest, { last }) => Math.max(newest, last), 0)
    // A later file that merges others is this directory's own if it ends within the transactions that are local.
    return files.every(file => {
      const isMerged = file.level > 0 && file.level < SNAPSHOT_LEVEL
      return file.at <= notedAt || (isMerged ? file.last <= newestLocal : isLocal(file))
    })
  }

  #markerIn(db: Connection): string | undefined {
    return readFingerprint(db, MARKER_SCOPE, this.#replicaId)
  }

  /** Returns whether this journal has the replica's newest commit, and so all commits before it. */
  #hasCommitsOf(replica: Connection): boolean {
    const { number, hash } = endOf(new SegmentTable(replica).newest())
    const own = new SegmentTable(this.#db())
    // If retention has removed that commit here, it is enough that this journal has reached the commit's number.
    return own.header(number)?.hash.equals(hash) ?? number <= endOf(own.newest()).number
  }

  #refusal(reason: string, advice = ADVICE): SetupError {
    const { journal: file } = this.#files
    return new SetupError('JournalMissing', `${file} ${reason}: ${advice}`, { file })
  }
}
