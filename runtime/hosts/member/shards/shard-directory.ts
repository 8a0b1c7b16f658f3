/**
 * Opens the journals of a member's shards. A directory whose journal cannot be used is renamed, never deleted: the command line can read
 * it like any journal.
 */
import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { toErrorValue } from '../../../../actors/codec/codec.js'
import { SetupError, type SetupErrorCode } from '../../../../actors/errors/errors.js'
import type { Journal, LogPosition } from '../../../../actors/ports/journal.js'
import { openJournal } from '../../../../journal/index.js'
import { type DataDirectory, openDataDirectory } from '../../../core/shard/data-directory.js'
import { shardsIn } from '../../../core/shard/directory-mode.js'

/** Errors of a damaged copy. The cluster's log still has its contents. */
const DAMAGED: readonly SetupErrorCode[] = ['JournalTruncated', 'JournalCorrupt']

export type ShardDirectoryDeps = Omit<DataDirectory, 'acceptLoss' | 'durability'>

/**
 * Opens a shard's journal; if that is damaged, an empty one in its place.
 * @param deps `path` is the member's data directory.
 */
export function openShard(shard: number, deps: ShardDirectoryDeps): Journal {
  const path = shardDirectory(shard, deps)
  mkdirSync(path, { recursive: true })
  const open = () => openDataDirectory({ ...deps, path, durability: 'normal' })
  try {
    return open()
  } catch (error) {
    if (!(error instanceof SetupError) || !DAMAGED.includes(error.code)) throw error
    const aside = setAside(shard, 'damaged', deps)
    deps.logger.error(
      { shard, aside, error: toErrorValue(error) },
      'a damaged journal was renamed; the shard is read again from the log',
    )
    mkdirSync(path, { recursive: true })
    return open()
  }
}

/** Renames a shard's directory, with the reason in its name. Returns the new path. */
export function setAside(shard: number, why: string | number, deps: ShardDirectoryDeps): string {
  const path = shardDirectory(shard, deps)
  for (let copy = 1; ; copy++) {
    const aside = `${path}.set-aside-${why}${copy === 1 ? '' : `-${copy}`}`
    if (existsSync(aside)) continue
    renameSync(path, aside)
    return aside
  }
}

/** The end of a shard's journal in a member's directory. */
export interface ShardCopy {
  readonly shard: number
  readonly position: number
  readonly logPosition: LogPosition | undefined
}

/** The shards that have a journal in a member's directory, except those whose journal is damaged. */
export function readCopies(deps: ShardDirectoryDeps): ShardCopy[] {
  return shardsIn(deps.path).flatMap(shard => {
    try {
      const journal = openToRead(shard, deps)
      const { position, logPosition } = journal
      journal.close()
      return { shard, position, logPosition }
    } catch (error) {
      if (error instanceof SetupError && DAMAGED.includes(error.code)) return []
      throw error
    }
  })
}

/** Changes nothing, except that a journal of an older schema is migrated. */
export function openToRead(shard: number, deps: ShardDirectoryDeps): Journal {
  const path = shardDirectory(shard, deps)
  try {
    return openJournal({ path, readOnly: true, limits: deps.limits })
  } catch (error) {
    if (!(error instanceof SetupError) || error.code !== 'JournalTooOld') throw error
    return openDataDirectory({ ...deps, path, durability: 'normal' })
  }
}

/** The shards of which a journal was set aside. */
export function shardsSetAside(path: string): number[] {
  return readdirSync(path).flatMap(name => /^shard-(\d+)\.set-aside-/.exec(name)?.slice(1).map(Number) ?? [])
}

/** Whether this member has a journal of the shard. */
export function hasJournal(shard: number, deps: Pick<ShardDirectoryDeps, 'path'>): boolean {
  return existsSync(join(shardDirectory(shard, deps), 'journal.db'))
}

/** Copy this directory to move the shard, remove it to drop the shard. */
export function shardDirectory(shard: number, { path }: Pick<ShardDirectoryDeps, 'path'>): string {
  return join(path, `shard-${shard}`)
}
