/** What the engine needs of queues (runtime/features/queues), and what shards and the queue coordinator send each other. */

import type { LeasedTask, QueueOptions, Throttle } from '../../../actors/contract/queues.js'
import type { PerdureError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { ActivityPolicy } from '../../../actors/model/logic.js'
import type { Delivery } from '../../../actors/ports/inbox.js'
import type { ActorWork } from '../step/lost-attempts.js'

/** The owner of this shard runs the coordinator. */
export const COORDINATOR_SHARD = 0

/** An activity with its queue and its limits. */
export interface QueuedActivity {
  /** The same in all shards. */
  readonly id: string
  readonly src: string
  readonly queue: string | undefined
  readonly queueOptions: QueueOptions
  readonly throttle: (Throttle & { readonly key: string }) | undefined
}

/** The attempts of one activity in one shard. */
export interface Backlog {
  readonly activity: QueuedActivity
  readonly waiting: number
  /** How long the first of them has waited. */
  readonly waitedMs: number
  /** Includes those whose claim is being committed. */
  readonly running: number
  /** Those of `running` that workers hold. */
  readonly leased: number
}

/** Permission to begin up to `count` attempts. */
export interface Grant {
  readonly activity: string
  readonly count: number
  /** Set for a worker, 0 if it promises no heartbeats. Absent: the shard's owner runs the attempts. */
  readonly leaseMs?: number
}

export interface SyncRequest {
  readonly type: 'sync'
  /** Of the shard's last reply. With any other the grants are ignored, so a delayed request cannot exceed a limit. */
  readonly ticket: string | undefined
  readonly grants: readonly Grant[]
}

export interface SyncReply {
  readonly ticket: string
  /** For each grant, what was leased to its worker. */
  readonly tasks: readonly (readonly LeasedTask[])[]
  readonly backlogs: readonly Backlog[]
  /** Whether all running attempts of the shard are counted. */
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
  readonly signal?: AbortSignal | undefined
}

export interface QueueHost {
  readonly refusal: PerdureError | undefined
  readonly waiting: { readonly pending: readonly Command[] }
  read(address: Address): ActorWork | undefined
  deliver(delivery: Delivery): void
}

/** One shard's part in queues and limits. */
export interface Queues {
  /** Whether records are being read, after which attempts may begin. */
  readonly isScanning: boolean
  backlogs(): readonly Backlog[]
  /** Whether only workers may run the activity. */
  isElsewhere(policy: ActivityPolicy): boolean
  /** Called when an attempt is offered. */
  activate(): void
  /** Called after an actor was committed. */
  note(actor: ActorWork): void
  poll(request: PollRequest): Promise<readonly LeasedTask[]>
  receive(message: QueueMessage): Promise<SyncReply | undefined>
  close(): void
}
