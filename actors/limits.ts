/**
 * All limits and defaults. Names end with their unit; `Max` is a limit that is enforced, others are defaults or intervals. A runtime may be given other
 * values (docs/limits.md).
 */

import { type ClusterLimits, clusterLimits } from './cluster-limits.js'
import { SetupError } from './errors.js'
import { type ImageLimits, imageLimits } from './image-limits.js'
import { type PatchLimits, patchLimits } from './patch-limits.js'
import { type QueueLimits, queueLimits } from './queues.js'
import { type SafeguardLimits, safeguardLimits } from './safeguard-limits.js'

export interface Limits extends QueueLimits, SafeguardLimits, ClusterLimits, ImageLimits, PatchLimits {
  /** Encoded bytes of a type, key or child id, which is one token of a NATS subject. */
  readonly addressTokenBytesMax: number
  /** Characters of a command id. */
  readonly commandIdCharsMax: number
  /** Encoded bytes of an event, an input or an activity's result. */
  readonly payloadBytesMax: number
  /** Characters of an error's message, and encoded bytes of its details, when stored. */
  readonly errorCharsMax: number
  readonly errorDetailsBytesMax: number
  /** For an error with its causes and collected errors: number of errors, nesting depth, and bytes in all, when stored. */
  readonly errorPartsMax: number
  readonly errorDepthMax: number
  readonly errorBytesMax: number
  /** Characters of a stack in logs and entries. */
  readonly errorStackCharsMax: number
  /** Encoded bytes of one actor's state. */
  readonly stateBytesMax: number
  /** Nesting depth of a value. */
  readonly payloadDepthMax: number
  /** Decimal digits of a bigint, since reading and writing take time by the square of its length. */
  readonly bigintDigitsMax: number

  /** Encoded bytes of an actor's record: its state with everything in its timers and invocations. */
  readonly recordBytesMax: number
  /** Bytes that one batch may gather; further commands wait for the next. */
  readonly commitBytesMax: number

  /** Waiting commands from outside, and their bytes; further ones are refused with `Overloaded`. */
  readonly inboxBytesMax: number
  readonly inboxCommandsMax: number
  /** Commands that one batch steps. */
  readonly batchCommandsMax: number
  /** Commands stepped in one turn while a commit is in flight; in between its outcome is handled. */
  readonly sliceCommandsMax: number
  /** A command that has killed so many processes becomes a dead letter. At least 2, in a cluster 3. */
  readonly poisonAttemptsMax: number
  /** Commands that actors have sent and no batch has stepped yet, and their bytes; a step that would exceed it fails. */
  readonly pendingCommandsMax: number
  readonly pendingBytesMax: number
  /** Bytes of everything that one step may send, emit and give to its children. */
  readonly stepSendsBytesMax: number
  /** Effects of one step. */
  readonly stepEffectsMax: number
  /** Events and commands to other shards in one commit; when it is reached, the batch ends. */
  readonly commitMessagesMax: number
  /** Microsteps of one macrostep; stops an `always` that never ends. */
  readonly microstepsMax: number
  /** Cached sets of active states of a compiled machine, and cached plans for each; a full cache is emptied. */
  readonly configurationsMax: number
  readonly microstepPlansMax: number
  /** Cached hashes of events that have only a type, and characters of such a type. */
  readonly bareHashesMax: number
  readonly bareHashCharsMax: number
  /** Cached ids of children and invocations in the form used in addresses and event types. */
  readonly childIdsMax: number

  /** Command ids that an actor remembers: number and age. */
  readonly recentCommandsMax: number
  readonly recentCommandAgeMsMax: number
  /** Actors whose remembered commands are cached in encoded form, and the number of commands from which that is done. */
  readonly keptWindowsMax: number
  readonly keptWindowCommandsMin: number

  /** Actors in memory, for the whole process; its shards have equal shares. The one that was unused longest is removed. */
  readonly activeActorsMax: number
  /** Actors that are compared to find the one that was unused longest. */
  readonly evictionLooksMax: number
  /** An actor that was unused that long is removed from memory. */
  readonly idleMsMax: number
  /** Timers, invocations and children of one actor at a time. */
  readonly actorTimersMax: number
  readonly actorInvocationsMax: number
  readonly actorChildrenMax: number
  /** Depth of children below a root. */
  readonly childDepthMax: number
  /** What one actor is searched by: attributes, and characters of a name or a text. */
  readonly attributesMax: number
  readonly attributeCharsMax: number
  /** Due actors read from the journal at a time, and actors with work read ahead. */
  readonly dueActorsPageMax: number
  /** Losses kept outside the records. With one more, the attempts of the oldest are counted in the records. */
  readonly lossesMax: number

  /** Activities that run at a time in one process; further ones wait in their actors' records. */
  readonly activitiesRunningMax: number
  /** Attempts in the queue for a free place; further ones wait only in their actors' records. */
  readonly dispatchQueueMax: number
  /** Items of one `each`. */
  readonly eachItemsMax: number
  /** Items of one `each` worked on at a time, if it does not say otherwise. */
  readonly eachConcurrency: number
  /** Shortest interval at which details of heartbeats are stored. With more than `heartbeatStoreBytes` it is proportionally longer. */
  readonly heartbeatStoreMs: number
  readonly heartbeatStoreBytes: number
  /** Time-out of an activity's attempt, and of all its attempts together, if its policy does not say otherwise. */
  readonly attemptMs: number
  readonly overallMs: number
  /** Attempts of an activity and the waits between them, if its policy does not say otherwise. */
  readonly retryAttempts: number
  readonly retryInitialMs: number
  readonly retryFactor: number
  readonly retryMaxMs: number
  /** How long an ask waits for its answer, from outside and from a machine. */
  readonly askTimeoutMs: number
  /** Longest time-out that callers may give. */
  readonly waitMsMax: number

  /** Entries that are folded to give a repeated command its first answer; with more, it gets the present state. */
  readonly repeatFoldEntriesMax: number
  /** A persisted snapshot is written after that many entries of an actor. */
  readonly snapshotEvery: number
  /** One in so many entries of an actor has a digest, besides those with a persisted snapshot. */
  readonly digestEvery: number
  /** Commits that may wait to be written into tables, and their bytes; beyond that commits write tables first. */
  readonly unsettledSegmentsMax: number
  readonly unsettledBytesMax: number
  /** Bytes that may wait in all journals of one writer thread together, including states restored from patches. */
  readonly unsettledSharedBytesMax: number
  /** Entries written into tables at a time, which a new commit may have to wait for. */
  readonly settleSliceEntriesMax: number
  /** Time-out for the writer thread when pruning, forgetting and closing. */
  readonly writerAnswerMsMax: number
  /** Memory for the filter that tells which actors a journal does not have; with too many actors more lookups go to the file. */
  readonly addressFilterBytesMax: number
  /** Size of the write-ahead log at which a commit, or a pause between commits, empties it. */
  readonly walBytesMax: number
  readonly walPauseBytesMax: number
  /** Commits after which the high-water mark is synced. */
  readonly markSyncCommitsMax: number
  /** Pages that a backup copies at a time, and bytes after which it syncs. */
  readonly backupStepPages: number
  readonly backupSyncBytes: number
  /** Tables are written once no commit has come for that long. */
  readonly settleAfterMs: number
  /** How often expired actors and old entries are searched for, and how many actors of a type one commit removes. */
  readonly retentionSweepMs: number
  readonly retentionShareMax: number
  /** Expired actors of a type that a process removes in a second; more when it steps more actors than that. */
  readonly retentionPerSecond: number
  /** A journal compacts itself when so many bytes, and half of its file, are free. */
  readonly compactFreeBytesMin: number
  /** Up to that size a journal is compacted in place, which stops commits for some milliseconds, and not by a copy. */
  readonly compactInPlaceBytesMax: number
  /** Pause before a commit, or a timer in event time, is repeated that had no space. */
  readonly journalFullRetryMs: number
  /** Rows in one page of a query. */
  readonly pageRowsMax: number
  /** Entries that a reader of a history holds at a time, and their bytes (one entry may exceed them). */
  readonly readAheadEntriesMax: number
  readonly readAheadBytesMax: number
  /** Entries that a reader of a history processes before other work gets a turn. */
  readonly readShareEntriesMax: number
  /** Bytes of entries in one page of a history (one entry may exceed them). */
  readonly pageBytesMax: number
  /** Events that wait for a reader; one that falls further behind gets an error. */
  readonly eventsWaitingMax: number
  /** Bytes of an HTTP request's body. More than a payload's, since JSON is longer. */
  readonly requestBytesMax: number
  /** Silence on a stream after which a comment is sent to keep it open. */
  readonly streamHeartbeatMs: number
  /** How long a stream waits for a client that reads nothing. The client can continue later from where it was. */
  readonly streamStallMsMax: number
  /** How long a stop waits for work in progress. */
  readonly stopMsMax: number

  /** Actors that an inspector shows at a time, and earlier entries of each for a new viewer. */
  readonly inspectActorsMax: number
  readonly inspectHistoryMax: number
  /** Viewers of an inspector; bytes in the queue of one, beyond which it misses messages; bytes of one message. */
  readonly inspectViewersMax: number
  readonly inspectWaitingBytesMax: number
  readonly inspectMessageBytesMax: number
  /** Messages of other programs that an inspector keeps for new viewers. */
  readonly inspectRelayedMax: number
  /** Pause before connecting again to an external inspector. */
  readonly inspectRetryMs: number

  /** Connections to a runtime's control socket, and how long one may be idle. */
  readonly controlConnectionsMax: number
  readonly controlIdleMsMax: number
  /** How long a stopping runtime waits for clients to read their last answer. */
  readonly controlCloseMsMax: number

  /** Client of a runtime in another process: requests at a time, and those that wait for a connection; further ones are refused with `Overloaded`. */
  readonly remoteConnectionsMax: number
  readonly remoteRequestsMax: number
  /** Actors that a client follows at a time, each over its own connection; as many may read histories. */
  readonly remoteStreamsMax: number
  /** Time for an answer beyond the requested wait, and its size. */
  readonly remoteReplyMsMax: number
  readonly remoteReplyBytesMax: number
  /** How long a client waits for a runtime that is away, and the pauses between attempts. */
  readonly remoteAwayMsMax: number
  readonly remoteRetryInitialMs: number
  readonly remoteRetryMsMax: number
}

/** Longest delay of an event: any whole number of milliseconds that can be added to a time. */
export const DELAY_MS_MAX = Number.MAX_SAFE_INTEGER

export const limits: Limits = {
  addressTokenBytesMax: 256,
  commandIdCharsMax: 256,
  payloadBytesMax: 512 * 1024,
  errorCharsMax: 8 * 1024,
  errorDetailsBytesMax: 64 * 1024,
  errorPartsMax: 32,
  errorDepthMax: 8,
  errorBytesMax: 128 * 1024,
  errorStackCharsMax: 8 * 1024,
  stateBytesMax: 1024 * 1024,
  payloadDepthMax: 500,
  bigintDigitsMax: 4_096,

  recordBytesMax: 4 * 1024 * 1024,
  commitBytesMax: 32 * 1024 * 1024,

  inboxBytesMax: 64 * 1024 * 1024,
  inboxCommandsMax: 20_000,
  batchCommandsMax: 512,
  sliceCommandsMax: 128,
  poisonAttemptsMax: 3,
  pendingCommandsMax: 50_000,
  pendingBytesMax: 32 * 1024 * 1024,
  stepSendsBytesMax: 16 * 1024 * 1024,
  stepEffectsMax: 1_000,
  commitMessagesMax: 4_096,
  microstepsMax: 1_000,
  configurationsMax: 4_096,
  microstepPlansMax: 512,
  bareHashesMax: 1_024,
  bareHashCharsMax: 64,
  childIdsMax: 4_096,

  recentCommandsMax: 64,
  recentCommandAgeMsMax: 24 * 3600_000,
  keptWindowsMax: 1_024,
  keptWindowCommandsMin: 8,

  activeActorsMax: 20_000,
  evictionLooksMax: 32,
  idleMsMax: 60_000,
  actorTimersMax: 1_000,
  actorInvocationsMax: 1_000,
  actorChildrenMax: 1_000,
  childDepthMax: 8,
  attributesMax: 32,
  attributeCharsMax: 1_024,
  dueActorsPageMax: 1_000,
  lossesMax: 8,

  activitiesRunningMax: 1_000,
  dispatchQueueMax: 10_000,
  eachItemsMax: 1_000,
  eachConcurrency: 16,
  heartbeatStoreMs: 5_000,
  heartbeatStoreBytes: 16 * 1024,
  attemptMs: 60_000,
  overallMs: 7 * 24 * 3600_000,
  retryAttempts: 10,
  retryInitialMs: 100,
  retryFactor: 2,
  retryMaxMs: 60_000,
  askTimeoutMs: 30_000,
  waitMsMax: 10 * 365 * 24 * 3600_000,

  repeatFoldEntriesMax: 1_000,
  snapshotEvery: 100,
  digestEvery: 16,
  unsettledSegmentsMax: 256,
  unsettledBytesMax: 16 * 1024 * 1024,
  unsettledSharedBytesMax: 64 * 1024 * 1024,
  settleSliceEntriesMax: 128,
  writerAnswerMsMax: 120_000,
  addressFilterBytesMax: 4 * 1024 * 1024,
  walBytesMax: 4 * 1024 * 1024,
  walPauseBytesMax: 1024 * 1024,
  markSyncCommitsMax: 256,
  backupStepPages: 256,
  backupSyncBytes: 8 * 1024 * 1024,
  settleAfterMs: 50,
  retentionSweepMs: 60_000,
  retentionShareMax: 256,
  retentionPerSecond: 8_000,
  compactFreeBytesMin: 64 * 1024 * 1024,
  compactInPlaceBytesMax: 4 * 1024 * 1024,
  journalFullRetryMs: 1_000,
  pageRowsMax: 1_000,
  readAheadEntriesMax: 64,
  readAheadBytesMax: 1024 * 1024,
  readShareEntriesMax: 8,
  pageBytesMax: 8 * 1024 * 1024,
  eventsWaitingMax: 1_000,
  requestBytesMax: 2 * 1024 * 1024,
  streamHeartbeatMs: 15_000,
  streamStallMsMax: 600_000,
  stopMsMax: 10_000,

  inspectActorsMax: 20,
  inspectHistoryMax: 100,
  inspectViewersMax: 16,
  inspectWaitingBytesMax: 4 * 1024 * 1024,
  inspectMessageBytesMax: 256 * 1024,
  inspectRelayedMax: 200,
  inspectRetryMs: 2_000,

  controlConnectionsMax: 1_024,
  controlIdleMsMax: 60_000,
  controlCloseMsMax: 250,

  remoteConnectionsMax: 64,
  remoteRequestsMax: 10_000,
  remoteStreamsMax: 256,
  remoteReplyMsMax: 10_000,
  remoteReplyBytesMax: 64 * 1024 * 1024,
  remoteAwayMsMax: 20_000,
  remoteRetryInitialMs: 25,
  remoteRetryMsMax: 1_000,
  ...safeguardLimits,
  ...clusterLimits,
  ...imageLimits,
  ...patchLimits,
  ...queueLimits,
}

/**
 * The limits with some replaced.
 * @throws SetupError `InvalidDefinition` for an unknown name or an invalid value.
 */
export function limitsWith(given: Partial<Limits> = {}): Limits {
  for (const [name, value] of Object.entries(given)) {
    if (!Object.hasOwn(limits, name))
      throw new SetupError('InvalidDefinition', `there is no limit '${name}'`, { name })
    if (typeof value !== 'number' || !Number.isFinite(value) || value < leastOf(name))
      throw new SetupError(
        'InvalidDefinition',
        `limit '${name}': expected a number of at least ${leastOf(name)}, found ${String(value)}`,
        { name, found: value },
      )
  }
  return { ...limits, ...given }
}

/** Times may be 0; a number or size of 0 would let nothing pass. */
function leastOf(name: string): number {
  if (name === 'poisonAttemptsMax') return 2
  return /Ms(Max)?$/.test(name) ? 0 : 1
}
