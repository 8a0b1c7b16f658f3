/**
 * Reads and writes `move.json`. That file marks a backup as the last one of a retired data directory or cluster, and
 * has what `restore --move` needs to know.
 */

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Pause } from '#actors/contract/views.ts'
import { readStateFile } from '#runtime/core/shard/state-file.ts'
import type { PendingDeadline } from './pending-deadlines.ts'

const FILE = 'move.json'

export interface Move {
  /** The run of `backup --retire` that has made the backup. */
  readonly runId: string
  /**
   * The sources that go on by themselves after the move. A source that still waits for an operator after an earlier
   * restore is not among them.
   */
  readonly sources: readonly string[]
  /** A pause that an operator had begun before. */
  readonly pause?: Pause | undefined
  readonly deadlines: readonly PendingDeadline[]
  /** What the backup lacks. */
  readonly warnings: readonly string[]
}

export function writeMove(backup: string, move: Move): void {
  writeFileSync(join(backup, FILE), `${JSON.stringify(move)}\n`, { flush: true })
}

export function removeMove(backup: string): void {
  rmSync(join(backup, FILE))
}

/** Returns undefined for an ordinary backup, which has no such file. @throws SetupError `JournalCorrupt` */
export function readMove(backup: string): Move | undefined {
  return readStateFile(join(backup, FILE), isValid, 'repeat the backup into a new directory')
}

function isValid({ sources, deadlines, warnings, pause }: Move): boolean {
  const hasLists = [sources, deadlines, warnings].every(Array.isArray)
  const hasValidPause = pause === undefined || Number.isFinite(pause.since)
  // The names become parts of file names.
  return hasLists && hasValidPause && !sources.some(name => /[/\\]/.test(name))
}
