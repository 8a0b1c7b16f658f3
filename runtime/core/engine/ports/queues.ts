/**
 * What the engine needs of queues (runtime/features/queues), and what shards and the queue coordinator send each other.
 */

import type { LeasedTask, QueueOptions, Throttle } from '#actors/contract/queues.ts'
import type { QueueView } from '#actors/contract/system.ts'
import type { QueuePlace, QueueState, Wait } from '#actors/contract/waits.ts'
import type { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import type { ActivityPolicy } from '#actors/model/logic.ts'
import type { Invocation, InvocationChange } from '#actors/model/record.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { ActorWork } from '../step/calls/crash-counts.ts'

/** The owner of this shard runs the coordinator. */
export const COORDINATOR_SHARD = 0

/** An activity with its queue and its limits. */
export interface QueuedActivity {
  /** Identifies the activity in all shards. */
  readonly id: string
  readonly src: string
  readonly queue: string | undefined
  readonly queueOptions: QueueOptions
  /** With `isPerKey`, the limits apply separately to each key that `limitKey` computes. */
  readonly throttle: (Throttle & { readonly key: string; readonly isPerKey?: true }) | undefined
  /** The namespace of those keys. Without `isPerKey` it is absent, and `src` takes its place. */
  readonly scope?: string
  /**
   * A constant priority. It is omitted if the priority is the default of 0, or is computed from the input.
   */
  readonly priority?: number
  /** Whether its attempts are reported and granted by key, because `limitKey` or `priority` is a function. */
  readonly takesTurns?: true
  readonly isQueueComputed?: true
}

/** The attempts that one key of an activity has in one shard. A report without attempts removes the key. */
export interface KeyBacklog {
  readonly key: string
  readonly waiting: number
  readonly waitedMs: number
  readonly running: number
  /** The priorities of the first waiting attempts, in order, if `priority` is a function. */
  readonly priorities?: readonly number[]
}

/** The attempts of one activity in one shard. */
export interface Backlog {
  /** Further attempts may wait in the journal. Not reported to the coordinator. */
  readonly isPartial?: true
  readonly activity: QueuedActivity
  readonly waiting: number
  /** How long the first waiting attempt has waited. */
  readonly waitedMs: number
  /** Includes those whose claim is being committed. */
  readonly running: number
  /** How many of the running attempts are leased to workers. */
  readonly leased: number
  /** In the reply to a sync: keys that were granted by it or have changed since they were last reported. */
  readonly keys?: readonly KeyBacklog[]
}

/** Permission to begin up to `count` attempts. */
export interface Grant {
  readonly activity: string
  readonly count: number
  /** Restricts the grant to one key. By default it covers the oldest attempts of any key. */
  readonly key?: string
  /**
   * The lease of the worker that gets the attempts, or 0 if it sends no heartbeats. Without this field the
   * shard's owner runs them.
   */
  readonly leaseMs?: number
  readonly worker?: string | undefined
}

export interface SyncRequest {
  readonly type: 'sync'
  /**
   * The ticket from the shard's last reply. The shard ignores grants with any other ticket, so a delayed
   * request cannot exceed a limit.
   */
  readonly ticket: string | undefined
  readonly grants: readonly Grant[]
}

export interface SyncReply {
  readonly ticket: string
  /** For each grant, what was leased to its worker. */
  readonly tasks: readonly (readonly LeasedTask[])[]
  readonly backlogs: readonly Backlog[]
  /** Whether the keys of earlier replies no longer count: this and the next replies report all of them again. */
  readonly isReset?: boolean
  /** Whether all running attempts of the shard are counted, and it is not paused. Otherwise it gets no grants. */
  readonly isComplete: boolean
  /** Free slots: how many more attempts the owner can run itself. */
  readonly room: number
}

/** `changed`: the shard asks the coordinator for a sync. */
export type QueueMessage = SyncRequest | { readonly type: 'changed'; readonly shard: number }

/** How one shard of a cluster reaches the owners of the others. */
export interface QueueNetwork {
  readonly shard: number
  readonly shards: number
  /** Rejects when there is no reply in time; the message may still arrive. */
  send(shard: number, message: QueueMessage): Promise<SyncReply | undefined>
}

export interface PollRequest {
  readonly queue: string
  readonly max: number
  readonly timeoutMs: number
  readonly leaseMs: number
  readonly activities?: readonly string[] | undefined
  readonly perSecond?: number | undefined
  readonly worker?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export interface QueueHost {
  readonly isPaused: boolean
  readonly refusal: PerdureError | undefined
  readonly waiting: { readonly pending: readonly Command[] }
  waitsForInput(address: Address): boolean
  read(address: Address): ActorWork | undefined
  submit(command: Command): void
  deliver(delivery: Delivery): void
}

/** The actors of an open commit. */
export interface Steps {
  /** The actor after each entry. */
  readonly stepped: readonly ActorWork[]
  /** Each actor after its last entry. */
  readonly instances: ReadonlyMap<Address, ActorWork>
  /**
   * Actors with long lists, as they were before the commit. Their offers are found from the commit's changes.
   */
  readonly predecessors: ReadonlyMap<Address, ActorWork>
}

/**
 * One shard's part in queues and limits. It is an `Extension` of the shard.
 *
 * An attempt of an activity with a queue or a limit is first **offered**: it waits in its actor's record. A **claim**
 * is the operation that lets it begin, in this process or on a worker, which then holds a lease on it.
 */
export interface Queues {
  /** Whether records are being read, after which attempts may begin. */
  readonly isScanning: boolean
  /** Whether workers run attempts of this shard, or may be about to take some. */
  readonly awaitsWorkers: boolean
  /** Claims that are being committed. */
  readonly claiming: number
  backlogs(): readonly Backlog[]
  /** Describes all queues, including idle ones, for the verb `system`. */
  views(): QueueView[]
  /** Why that offered task has not begun. Undefined if its route cannot be computed. */
  waitOf(actor: ActorWork, invocation: Invocation, task: number): Omit<Wait, 'actor' | 'path'> | undefined
  state(places: readonly QueuePlace[]): QueueState
  /**
   * Whether a ready attempt may begin. One that an earlier process has left may now need a worker, or exceed a limit.
   */
  admits(token: InvocationToken, src: string, policy: ActivityPolicy, input: unknown): boolean
  /** Counts a running attempt toward its limits, whatever its record says, until the result is called. */
  keepSlot(token: InvocationToken): () => void
  /** Gives the later leases of that attempt's call more time, if its policy allows that. */
  returnedLate(token: InvocationToken, tookMs: number): void
  /** Called when an attempt is offered. */
  activate(): void
  /**
   * Takes the offers of the entries from index `from` on. Returns whether claims for them may be delivered before the
   * next turn of the event loop, in which case the commit should wait for that turn.
   */
  afterSteps(steps: Steps, from: number): boolean
  /** Called when the entries after that position were discarded. */
  rolledBack(position: number): void
  /** Called after an actor was committed. @param changes since the last call, if its lists are long */
  note(actor: ActorWork, changes?: readonly InvocationChange[]): void
  poll(request: PollRequest): Promise<readonly LeasedTask[]>
  receive(message: QueueMessage): Promise<SyncReply | undefined>
  resumed(): void
  stop(): void
}
