/** Names the temporary files with which a member makes or loads a checkpoint, and deletes them after a kill. */
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { toErrorValue } from '#actors/codec/codec.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import { shardDirectory } from './shard-directory.ts'

const LOADING = 'beginning'
const LOADING_DIRECTORY = new RegExp(`^shard-\\d+\\.${LOADING}$`)
/** Matches a packed checkpoint, the database from which it is packed, and SQLite's files beside that database. */
const PACKING_FILE = new RegExp(`^shard-\\d+\\.${STORED_NAME.checkpoint}(\\.db(-wal|-shm|-journal)?)?$`)

/** The file into which a shard's checkpoint is packed, before it is uploaded. */
export function packedCheckpointFile(shard: number, { path }: { path: string }): string {
  return `${shardDirectory(shard, { path })}.${STORED_NAME.checkpoint}`
}

/** The directory in which a shard's checkpoint is downloaded and unpacked. */
export function loadingDirectory(shard: number, { path }: { path: string }): string {
  return `${shardDirectory(shard, { path })}.${LOADING}`
}

/**
 * Deletes the files that a killed process has left while it made or loaded a checkpoint. They hold the states of
 * actors, and no erasure would reach them. Call this with the directory locked, before any shard starts.
 */
export function removeCheckpointWorkFiles({ path, logger }: { path: string; logger: HostLogger }): void {
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    const pattern = entry.isDirectory() ? LOADING_DIRECTORY : PACKING_FILE
    if (!pattern.test(entry.name)) continue
    const file = join(path, entry.name)
    try {
      rmSync(file, { recursive: true, force: true })
    } catch (error) {
      logger.warn(
        { file, error: toErrorValue(error) },
        'could not delete an unfinished checkpoint, which erasures do not reach: delete it',
      )
    }
  }
}
