/** Messages between a journal and the writer thread: requests one way, reports and replies the other, each in order. */

import { SetupError, type SetupErrorCode } from '../../../actors/errors/errors.js'
import type { JournalMetadata } from '../../common/journal-metadata.js'
import { type Durability, translated } from '../../files/database.js'
import type { JournalFiles } from '../../files/directory.js'
import type { JournalLimits } from './backlog.js'
import type { MaintenanceTask, Report } from './journal-writer.js'
import type { CopierTask } from './wal-copier.js'

/** Sent to the thread to open a journal. */
export interface ThreadSetup {
  readonly files: JournalFiles
  readonly durability: Durability
  readonly bytesMax: number | undefined
  readonly preparesLazily: boolean
  readonly limits: JournalLimits
  readonly port: import('node:worker_threads').MessagePort
  /** A counter that is incremented with each reply, for `Atomics.wait`. */
  readonly signal: Int32Array
  /** The number of requests that were sent and not yet taken, which the thread reads during its work. */
  readonly requests: Int32Array
}

/** A `PackedSegment`, whose entries and records follow each other in the request's `bytes`. A list is cloned faster. */
export type SentSegment = readonly [
  number: number,
  first: number,
  last: number,
  at: number,
  hasLetters: boolean | undefined,
  entriesBytes: number,
  recordsBytes: number,
]

export interface CommitRequest {
  readonly kind: 'commit'
  /** Consecutive segments, in the order of their bytes. */
  readonly segments: readonly SentSegment[]
  readonly bytes: Uint8Array
  readonly metadata: JournalMetadata | undefined
  /** The commits are durable in the log. If the disk is full, they are kept and retried with the next request. */
  readonly mayWait: boolean
  /** Materialize the commits in the same transaction. */
  readonly asRows: boolean
}

export type WriterRequest =
  | CommitRequest
  | { readonly kind: 'write' | 'materialize' }
  | { readonly kind: 'run' | 'run-later' | 'run-async'; readonly maintenanceTask: MaintenanceTask }
  | { readonly kind: 'begin-compaction'; readonly upTo: number }
  | { readonly kind: 'end-compaction' | 'disconnect' | 'connect' | 'close' }

export type Message =
  | Exclude<Report, { error: unknown }>
  | { readonly kind: 'refused' | 'failed' | 'stalled'; readonly failure: Failure }
  | { readonly kind: 'start-copier'; readonly task: CopierTask }
  /** The end of the oldest `run-async`. */
  | { readonly kind: 'done'; readonly failure?: Failure }
  | { readonly kind: 'reply'; readonly value: number }
  | { readonly kind: 'reply'; readonly failure: Failure }

/** Serializes errors between threads, because structured cloning loses their class and custom fields. */
export interface Failure {
  /** Set for a `SetupError`. */
  readonly code?: SetupErrorCode
  readonly details?: Readonly<Record<string, unknown>>
  readonly message: string
  readonly stack?: string
}

/** @param journal the file to which disk errors are attributed. */
export function failureOf(found: unknown, journal: string): Failure {
  const error = translated(found, journal)
  if (error instanceof SetupError) return { code: error.code, message: error.message, details: error.details }
  if (!(error instanceof Error)) return { message: String(error) }
  return error.stack === undefined
    ? { message: error.message }
    : { message: error.message, stack: error.stack }
}

export function errorOf({ code, details, message, stack }: Failure): Error {
  if (code !== undefined) return new SetupError(code, message, details)
  const error = new Error(message)
  if (stack !== undefined) error.stack = stack
  return error
}
