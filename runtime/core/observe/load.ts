/** The load of one shard at this moment, for gauges. */
import type { JournalBacklog } from '#actors/ports/journal.ts'

export interface Load {
  /** Commands from outside that are waiting. */
  readonly inboxCommands: number
  /** Commands from outside that were refused because the inbox was full, since the start. */
  readonly inboxRefused: number
  /** Results, due timers and engine operations that are waiting. */
  readonly internalCommands: number
  /** Commands that actors have sent and that are not stepped yet. */
  readonly pendingCommands: number
  /** Commands for actors whose version this runtime does not have. */
  readonly heldCommands: number
  readonly queuedEvents: number
  readonly deadLetters: number
  readonly activitiesRunning: number
  readonly activitiesWaiting: number
  /** Shards whose timers wait for stored input. */
  readonly catchingUp: number
  readonly cacheActors: number
  /** Since the start. */
  readonly cacheHits: number
  readonly cacheMisses: number
  readonly journalPosition: number
  readonly journalBytes: number
  readonly unmaterialized: Omit<JournalBacklog, 'removed'>
  /** Age of the oldest unmaterialized commit in ms; 0 when there is none. */
  readonly unmaterializedMs: number
}
