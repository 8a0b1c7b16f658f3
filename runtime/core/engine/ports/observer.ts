/**
 * The interface through which the engine reports to metrics and traces. An observer influences nothing, except that it
 * may add a trace context to a command. Without an observer the engine reads no clock, allocates nothing and stores
 * nothing for it.
 *
 * Invariant: what is reported of an open commit counts only once it is `committed`; before that, nothing has happened.
 */

import type { Address } from '#actors/model/address.ts'
import type { Command, Outcome } from '#actors/model/command.ts'
import type { Commit, DeadLetter } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import type { AttemptRequest } from '../step/calls/attempt-commands.ts'
import type { RunTracer, StepResult } from '../step/step-result.ts'
import type { QueuedActivity } from './queues.ts'

export interface Observer {
  /** A commit is opened. If neither `committed` nor `lost` follows, the process has ended. */
  commit(): CommitObserver
  /** An attempt begins. */
  attempt(request: AttemptRequest): AttemptObserver
  /** An attempt has left its queue after waiting for `waitedMs`. */
  claimed?(activity: QueuedActivity, waitedMs: number): void
  /** An actor was verified by replaying `entries` entries. `difference` is the first mismatch, if any. */
  verified?(entries: number, difference: Difference | undefined): void
}

export interface CommitObserver extends RunTracer {
  /** Without tracing, the baggage of commands is not stored. */
  readonly isTracing?: boolean
  /** A command is about to be stepped. Returns the command to step and store. */
  stepping(command: Command, before: ActorInstance | undefined): Command
  /** A command was stepped. The implicit start of an actor is reported too, without a call of `stepping`. */
  stepped(command: Command, stepResult: StepResult): void
  /** No more commands for now, until `resumed`. */
  paused(): void
  resumed(): void
  /** All commands are stepped, and the commit is sent next. The journal has all earlier commits. */
  committing(journal: Pick<Journal, 'startedAt'>): void
  /** The commit is durable. `commit` is undefined if it had nothing to store, and `bytes` is an estimate. */
  committed(commit: Commit | undefined, bytes: number, deadLetters: readonly DeadLetter[]): void
  /** The commit will never be durable. Its commands may be stepped again in another one. */
  lost(reason: string): void
}

export interface AttemptObserver {
  /** The trace context for its result. */
  readonly trace: string | undefined
  /** Calls the activity's function within the context of the attempt. */
  within<Result>(call: () => Result): Result
  /** Called once. `cancelled`: nobody waits for the outcome. */
  ended(outcome: Outcome | 'cancelled'): void
}

export interface Difference {
  readonly actor: Address
  /** The entry at which the difference was first seen; it arose after the last entry that agreed. */
  readonly seq: number
  readonly agreedUntil: number
  readonly what: string
}
