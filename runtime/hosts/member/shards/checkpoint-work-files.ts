/** Names the files that a member has in its directory only while it makes or loads a checkpoint. */
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { STORED_NAME } from '#actors/model/stored-names.js'
import { shardDirectory } from './shard-directory.js'

const LOADING = 'beginning'
/** The last part matches the database from which a checkpoint is packed, and SQLite's files beside that database. */
const WORK_FILE = new RegExp(`^shard-\\d+\\.(${LOADING}|${STORED_NAME.checkpoint}(\\.db(-\\w+)?)?)$`)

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
export function removeCheckpointWorkFiles(path: string): void {
  for (const name of readdirSync(path).filter(name => WORK_FILE.test(name)))
    rmSync(join(path, name), { recursive: true, force: true })
}
