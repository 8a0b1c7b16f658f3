/**
 * Reads and writes `move.json`. That file marks a backup as the last one of a retired data directory or cluster, and
 * has what `restore --move` needs to know.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Pause } from '#actors/contract/views.js'
import { SetupError } from '#actors/errors/errors.js'
import type { PendingDeadline } from './pending-deadlines.js'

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
  const file = join(backup, FILE)
  if (!existsSync(file)) return undefined
  const text = readFileSync(file, 'utf8')
  try {
    const move = JSON.parse(text) as Move
    const hasLists = [move.sources, move.deadlines, move.warnings].every(Array.isArray)
    const hasValidPause = move.pause === undefined || Number.isFinite(move.pause.since)
    // The names become parts of file names.
    if (hasLists && hasValidPause && !move.sources.some(name => /[/\\]/.test(name))) return move
  } catch {
    // Reported below.
  }
  throw new SetupError('JournalCorrupt', `${file} is damaged: repeat the backup into a new directory`, {
    file,
  })
}
