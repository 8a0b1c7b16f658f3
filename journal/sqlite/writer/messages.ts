/** What two threads tell each other: orders one way, reports and answers the other, each in order. */
import type { JournalFiles } from '../../files/directory.js'
import type { JournalPlace } from '../../journal-place.js'
import type { PackedSegment } from '../../segment/segment.js'
import type { Durability } from '../database.js'
import type { JournalLimits } from './backlog.js'
import type { Failure } from './failure.js'
import type { MaintenanceTask, Report } from './orders.js'

/** What a thread is told of a journal that it is to write. */
export interface ThreadSetup {
  readonly files: JournalFiles
  readonly durability: Durability
  readonly bytesMax: number | undefined
  readonly limits: JournalLimits
  readonly port: import('node:worker_threads').MessagePort
  /** One number, raised with each answer: what a thread that must have it waits on. */
  readonly signal: Int32Array
}

/** Where a packed segment is among the bytes of an order: its entries, and its records behind them. */
export interface SentSegment extends Omit<PackedSegment, 'entries' | 'records'> {
  readonly entriesBytes: number
  readonly recordsBytes: number
}

export interface CommitOrder {
  readonly kind: 'commit'
  /** Each after the one before, and so their bytes. */
  readonly segments: readonly SentSegment[]
  readonly bytes: Uint8Array
  readonly place: JournalPlace | undefined
  /** They are durable elsewhere: what there is no room for is kept, to be tried again with what comes next. */
  readonly mayWait: boolean
  /** They become rows at once. */
  readonly asRows: boolean
}

export type Order =
  | CommitOrder
  | { readonly kind: 'write' | 'settle' }
  | { readonly kind: 'run' | 'run-later'; readonly maintenanceTask: MaintenanceTask }
  | { readonly kind: 'begin-compaction'; readonly upTo: number }
  | { readonly kind: 'end-compaction' | 'disconnect' | 'connect' | 'close' }

export type Message =
  | Exclude<Report, { error: unknown }>
  | { readonly kind: 'refused' | 'failed' | 'stalled'; readonly failure: Failure }
  | { readonly kind: 'answer'; readonly value: number }
  | { readonly kind: 'answer'; readonly failure: Failure }
