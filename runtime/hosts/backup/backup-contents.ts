/**
 * Checks a backup of a cluster or of an embedded runtime, and presents both kinds to a restore in the same form. The
 * backup itself is only read.
 */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { BlobSource } from '#actors/codec/blob.ts'
import { SetupError } from '#actors/errors/errors.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { NoticeInLog } from '#cluster/index.ts'
import { type Holder, JournalSource, journalFiles, readManifest, restoreJournal } from '#journal/index.ts'
import { losesNoAttempt } from '#runtime/core/engine/index.ts'
import { readFormatHold } from '#runtime/core/shard/format-hold.ts'
import { shardDirectory } from '../member/shards/shard-directory.ts'
import { type BackupEvent, clusterEvents, embeddedEvents } from './backup-events.ts'
import {
  type ClusterManifest,
  type OnProgress,
  readClusterManifest,
  type SavedCommand,
  VALUE_FILES,
} from './backup-format.ts'
import { BlobFiles } from './blob-files.ts'
import type { LaterErasures } from './later-erasures.ts'
import { unappliedCommands } from './restored-commands.ts'
import { assertChecksum, readValues } from './value-file.ts'

/**
 * The size of SQLite's cache for all journals that are read together. The journals that are written get as much again.
 */
const CACHE_KIB = 64 * 1024

export function cacheKibEach(journals: number): number {
  return Math.ceil(CACHE_KIB / journals)
}

export interface BackupContents {
  /** The newest format that the backup may contain. */
  readonly format: number
  /** Since when the original was held at that format, if it was. */
  readonly heldSince: number | undefined
  /** Whether no attempt was running, as after a stop or during a pause. */
  readonly isOrderly?: boolean
  /** The journals, by the number of their shard. */
  readonly journals: readonly JournalSource[]
  events(): Iterable<BackupEvent | NoticeInLog>
  /** What the shards had sent to each other, and not yet read. */
  messages(): Iterable<SavedCommand>
  /** The commands that were acknowledged to their senders, and not yet applied. */
  commands(): Iterable<SavedCommand>
  blobHashes(): Iterable<string>
  readonly blobs: BlobSource
}

type StoredData = Omit<BackupContents, 'format' | 'heldSince' | 'isOrderly'>

export interface RestoreDeps {
  readonly holder: Holder
  readonly signal: AbortSignal
  readonly onProgress: OnProgress
  readonly erasures?: LaterErasures | undefined
}

/**
 * Checks a backup, copies its journals, repeats any later erasures in the copies, and passes the contents to `use`.
 * @param work a directory for copies of the backup's journals.
 * @throws SetupError `JournalMissing`, `JournalCorrupt`, `JournalTooNew`, `JournalFull`; the signal's reason
 */
export async function withContents<Result>(
  backup: string,
  work: string,
  deps: RestoreDeps,
  use: (contents: BackupContents) => Promise<Result>,
): Promise<Result> {
  const manifest = readClusterManifest(backup)
  if (manifest !== undefined) await assertComplete(backup, manifest)
  // Only a cluster's backup has such a manifest. The backup of an embedded runtime is itself its one journal's
  // directory.
  const directories = manifest?.shards.map((_, shard) => shardDirectory(shard, { path: backup })) ?? [backup]
  const copies: string[] = []
  const journals: JournalSource[] = []
  let isOrderly = true
  let heldSince = manifest?.heldSince
  const inspect = (journal: Journal) => {
    isOrderly &&= losesNoAttempt(journal)
    if (manifest === undefined) heldSince = readFormatHold(copies[0]!, journal)
  }
  try {
    for (const [shard, directory] of directories.entries()) {
      deps.onProgress('checking the journals of the backup', shard, directories.length)
      const copy = join(work, `from-${shard}`)
      await restoreJournal(directory, copy, deps)
      copies.push(copy)
    }
    await deps.erasures?.applyTo(copies)
    for (const copy of copies) {
      journals.push(new JournalSource(copy, { ...deps, inspect, cacheKib: cacheKibEach(directories.length) }))
    }
    const contents = manifest === undefined ? ofEmbedded(backup, journals[0]!) : ofCluster(backup, journals)
    const kept = deps.erasures === undefined ? contents : withoutErased(contents, deps.erasures)
    // The journal of an idle shard may still have an earlier format than its cluster.
    const format = Math.max(manifest?.format ?? 0, ...journals.map(journal => journal.format))
    return await use({ ...kept, format, heldSince, isOrderly })
  } finally {
    for (const journal of journals) journal.close()
  }
}

function withoutErased(all: StoredData, erasures: LaterErasures): StoredData {
  return {
    ...all,
    events: () => erasures.keptEvents(all.events()),
    messages: () => erasures.keptCommands(all.messages()),
    commands: () => erasures.keptCommands(all.commands()),
    blobHashes: () => erasures.keptBlobs(all.blobHashes(), all.journals, all.messages(), all.commands()),
  }
}

async function assertComplete(backup: string, { shards, files }: ClusterManifest): Promise<void> {
  for (const name of VALUE_FILES) await assertChecksum(join(backup, name), files[name].sha256)
  for (const [shard, sha256] of shards.entries()) {
    const directory = shardDirectory(shard, { path: backup })
    const isThere = existsSync(journalFiles(directory).journal)
    if (isThere && readManifest(directory).sha256 === sha256) continue
    const found = isThere ? 'belongs to another backup' : 'is missing'
    throw new SetupError('JournalCorrupt', `the backup is damaged: the journal in ${directory} ${found}`, {
      directory,
    })
  }
}

function ofCluster(backup: string, journals: readonly JournalSource[]): StoredData {
  return {
    journals,
    events: () => clusterEvents(journals, readValues(join(backup, 'events'))),
    messages: () => readValues(join(backup, 'messages')),
    commands: () => readValues(join(backup, 'commands')),
    blobHashes: () => readValues(join(backup, 'blobs')),
    blobs: new BlobFiles(backup),
  }
}

function ofEmbedded(backup: string, journal: JournalSource): StoredData {
  // Only the journal of a cluster's shard has a position in a commit log.
  if (journal.logPosition !== undefined)
    throw new SetupError(
      'InvalidDefinition',
      `${backup} holds only one shard of a cluster, so no cluster can be made from it: back up the whole cluster with 'perdure backup DIR --nats …'`,
      { directory: backup, directoryKind: 'shard' },
    )
  return {
    journals: [journal],
    events: () => embeddedEvents(journal),
    messages: () => [],
    commands: () => unappliedCommands(backup, journal.taken),
    blobHashes: () => journal.storedBlobs(),
    blobs: journal.blobs,
  }
}
