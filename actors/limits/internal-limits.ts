/**
 * Internal limits and tuning values; part of `Limits`. They are not documented for users. A runtime accepts their names because released
 * programs and tests set them. A new value that no test sets belongs in a constant beside its code.
 */

export const internalLimits = {
  // Engine, journal and clients

  /** Encoded bytes of a type, key or child id, which is one token of a NATS subject. */
  addressTokenBytesMax: 256,
  /** Characters of a command id. */
  commandIdCharsMax: 256,
  /** Characters of an error's message, and encoded bytes of its details, when stored. */
  errorCharsMax: 8 * 1024,
  errorDetailsBytesMax: 64 * 1024,
  /** For an error with its causes and collected errors: number of errors, nesting depth, and bytes in all, when stored. */
  errorPartsMax: 32,
  errorDepthMax: 8,
  errorBytesMax: 128 * 1024,
  /** Characters of a stack in logs and entries. */
  errorStackCharsMax: 8 * 1024,
  /** Decimal digits of a bigint, since reading and writing take time by the square of its length. */
  bigintDigitsMax: 4_096,

  /** Bytes that one batch may gather; further commands wait for the next. */
  commitBytesMax: 32 * 1024 * 1024,

  /** Commands stepped in one turn while a commit is in flight; in between its outcome is handled. */
  sliceCommandsMax: 128,
  /** Commands that actors have sent and no batch has stepped yet, and their bytes; a step that would exceed it fails. */
  pendingCommandsMax: 50_000,
  pendingBytesMax: 32 * 1024 * 1024,
  /** Bytes of everything that one step may send, emit and give to its children. */
  stepSendsBytesMax: 16 * 1024 * 1024,
  /** Events and commands to other shards in one commit; when it is reached, the batch ends. */
  commitMessagesMax: 4_096,
  /** Cached sets of active states of a compiled machine, and cached plans for each; a full cache is emptied. */
  configurationsMax: 4_096,
  microstepPlansMax: 512,
  /** Cached hashes of events that have only a type, and characters of such a type. */
  bareHashesMax: 1_024,
  bareHashCharsMax: 64,
  /** Cached ids of children and invocations in the form used in addresses and event types. */
  childIdsMax: 4_096,

  /** Actors whose remembered commands are cached in encoded form, and the number of commands from which that is done. */
  keptWindowsMax: 1_024,
  keptWindowCommandsMin: 8,

  /** Actors that are compared to find the one that was unused longest. */
  evictionLooksMax: 32,
  /** Due actors read from the journal at a time, and actors with work read ahead. */
  dueActorsPageMax: 1_000,
  /** Losses kept outside the records. With one more, the attempts of the oldest are counted in the records. */
  lossesMax: 8,

  /** Attempts in the queue for a free place; further ones wait only in their actors' records. */
  dispatchQueueMax: 10_000,
  /** Attempts of one built-in type that run at once in a shard. They take no slots of `activitiesRunningMax`. */
  builtInActivitiesRunningMax: 1_000,
  /** Default backoff between attempts. */
  retryInitialMs: 100,
  retryFactor: 2,
  retryMaxMs: 60_000,
  /** Longest time-out that callers may give. */
  waitMsMax: 10 * 365 * 24 * 3600_000,

  /** Entries that are folded to give a repeated command its first answer; with more, it gets the present state. */
  repeatFoldEntriesMax: 1_000,
  /** Commits that may wait to be written into tables, and their bytes; beyond that commits write tables first. */
  unsettledSegmentsMax: 256,
  unsettledBytesMax: 16 * 1024 * 1024,
  /** Entries written into tables at a time, which a new commit may have to wait for. */
  settleSliceEntriesMax: 128,
  /** Time-out for the writer thread when pruning, forgetting and closing. */
  writerAnswerMsMax: 120_000,
  /** Memory for the filter that tells which actors a journal does not have; with too many actors more lookups go to the file. */
  addressFilterBytesMax: 4 * 1024 * 1024,
  /** Size of the write-ahead log at which a pause between commits empties it. */
  walPauseBytesMax: 1024 * 1024,
  /** Commits after which the high-water mark is synced. */
  markSyncCommitsMax: 256,
  /** Pages that a backup copies at a time, and bytes after which it syncs. */
  backupStepPages: 256,
  backupSyncBytes: 2 * 1024 * 1024,
  /** Tables are written once no commit has come for that long. */
  settleAfterMs: 50,
  /** Expired actors of a type that one commit removes. */
  retentionShareMax: 256,
  /** Up to that size a journal is compacted in place, which stops commits for some milliseconds, and not by a copy. */
  compactInPlaceBytesMax: 4 * 1024 * 1024,
  /** Pause before a commit, or a timer in event time, is repeated that had no space. */
  journalFullRetryMs: 1_000,
  /** Entries that a reader of a history holds at a time, and their bytes (one entry may exceed them). */
  readAheadEntriesMax: 64,
  readAheadBytesMax: 1024 * 1024,
  /** Entries that a reader of a history processes before other work gets a turn. */
  readShareEntriesMax: 8,
  /** Silence on a stream after which a comment is sent to keep it open. */
  streamHeartbeatMs: 15_000,

  /** Actors that an inspector shows at a time, and earlier entries of each for a new viewer. */
  inspectActorsMax: 20,
  inspectHistoryMax: 100,
  /** Viewers of an inspector; bytes in the queue of one, beyond which it misses messages; bytes of one message. */
  inspectViewersMax: 16,
  inspectWaitingBytesMax: 4 * 1024 * 1024,
  inspectMessageBytesMax: 256 * 1024,
  /** Messages of other programs that an inspector keeps for new viewers. */
  inspectRelayedMax: 200,
  /** Pause before connecting again to an external inspector. */
  inspectRetryMs: 2_000,

  /** Connections to a runtime's control socket, and how long one may be idle. */
  controlConnectionsMax: 1_024,
  controlIdleMsMax: 60_000,
  /** How long a stopping runtime waits for clients to read their last answer. */
  controlCloseMsMax: 250,

  /** Client of a runtime in another process: requests at a time, and those that wait for a connection; further ones are refused with `Overloaded`. */
  remoteConnectionsMax: 64,
  remoteRequestsMax: 10_000,
  /** Time for an answer beyond the requested wait, and its size. */
  remoteReplyMsMax: 10_000,
  remoteReplyBytesMax: 64 * 1024 * 1024,
  /** First and longest pause between attempts to reach a runtime. */
  remoteRetryInitialMs: 25,
  remoteRetryMsMax: 1_000,

  // Queues

  /** Longest wait of a poll. */
  queuePollMsMax: 60_000,
  /** Interval at which `createWorker` polls an empty queue, and at which lost messages about queues are repeated. */
  queueRefreshMs: 1_000,
  /** A worker counts as connected for this long after its last poll or lease. */
  workerIdleMs: 5_000,

  // Verification, quarantine and poison detection

  /** Verification in production: pause between actors, maximum percentage of time, maximum entries per actor. */
  verifyEveryMs: 1_000,
  verifyPercentMax: 1,
  verifyEntriesMax: 512,
  /** Caps the pause between actors, because the time measured for the last one may include a suspended process. */
  verifyRestMsMax: 60_000,
  /** Differing actors that are remembered, so that each is reported once. */
  verifyToldMax: 1_000,
  /**
   * After a kill, up to this many commands get a commit each. With more, finding the poison command takes one more
   * crash.
   */
  soloCommandsMax: 64,
  /**
   * Activities that were running at three crashes in a row are restarted in up to this many groups, one after another.
   * The next group starts after `suspectAloneMs`, which doubles with every attempt after the fourth, up to
   * `suspectAloneMsMax`.
   */
  suspectGroupsMax: 8,
  suspectAloneMs: 1_000,
  suspectAloneMsMax: 16_000,
  /**
   * Number of dead letters that a shard searches for poison commands whose actors were never created. If there are
   * more, it searches only after a kill.
   */
  lettersReadMax: 10_000,

  // Large states, stored as differences

  /** Encoded size of a state from which a commit may hold only the difference to the commit before. */
  patchedStateBytesMin: 4 * 1024,
  /** Bytes of complete states kept in memory until their commits are written into tables. */
  unsettledStatesBytesMax: 64 * 1024 * 1024,
  /** How often in a row an actor's state is written to a cluster's log as a difference, and for how many actors of a shard. */
  logPatchesMax: 64,
  logPatchedActorsMax: 10_000,

  // Cluster

  /** How long before `leaseMs` a member stops relying on its own heartbeat. */
  leaseMarginMs: 200,
  /** How long a stopping member waits for unreachable servers. After that its lease runs out. */
  stopAwayMsMax: 2_000,
  /** How often a write to the table of shards is repeated when the entry has changed. */
  shardWritesMax: 8,

  /** Connection: time for the first answer, pause between attempts, interval of the pings that detect a dead connection. */
  clusterConnectMs: 5_000,
  clusterReconnectMs: 100,
  clusterPingMs: 5_000,
  /** Log: time to wait for an answer before a message or request is repeated, and the pause before that. */
  clusterAckMs: 1_000,
  clusterRetryMs: 50,
  /** Messages and bytes gathered in one atomic batch (the servers accept no more messages), and batches in flight. */
  clusterBatchMessagesMax: 1_000,
  clusterBatchBytesMax: 8 * 1024 * 1024,
  clusterBatchesMax: 2,
  /**
   * Appends of a single message that are in flight separately; if there are more, they are sent as a batch. A server without replicas stages a
   * batch in files of its own: 3–5 ms of CPU, as much as sixty messages, or sixteen that it syncs one by one. With replicas a batch is staged in
   * memory and takes one round; sixteen separate messages cost half as much again (measured).
   */
  clusterLoneAppendsMax: 16,
  /** A shard whose last commit had at most that many commands commits at once, without waiting for others. */
  departFreelyCommandsMax: 1,
  /** Busy shards of a member whose commits are sent together; further ones take turns and gather commands meanwhile. */
  departTogetherMax: 8,
  /** How long commits of busy shards wait for others to join them, and for the commits sent before to be acknowledged. */
  departGatherMsMax: 10,
  departWaitMsMax: 50,
  /** Bytes of one commit with everything that is sent with it. */
  clusterCommitBytesMax: 64 * 1024 * 1024,
  /** Bytes of a message that are reserved for subject and headers. */
  clusterHeadroomBytes: 4 * 1024,
  /** Bytes that a reader of the log requests ahead, and how long a lagging replica is waited for. */
  clusterReadAheadBytes: 8 * 1024 * 1024,
  clusterLagMsMax: 2_000,
  /** Commands of one client for one shard, and their bytes, that are sent as one message. */
  clusterParcelCommandsMax: 256,
  clusterParcelBytesMax: 64 * 1024,
  /** Commands that an inbox reads ahead, their bytes, and the interval of its stream's heartbeats. */
  clusterInboxCommandsMax: 1_024,
  clusterInboxBytesMax: 4 * 1024 * 1024,
  clusterInboxHeartbeatMs: 1_000,
  /** How often committed commands are purged from their stream, and how many messages a purge for one shard must remove. */
  commandsPurgeMs: 10_000,
  commandsPurgeSpan: 50_000,
  /** How often a member checks whether the cluster's streams exist and have space. */
  streamsCheckMs: 3_000,
  /** Age at which the shards of a log that was recreated may be owned: until then members with longer journals may join. */
  logRemadeWaitMs: 30_000,
  /** How long the owner of a shard sends states to one subscriber before that must ask again. */
  changesWaitMs: 5_000,
  /** Pause before a shard that has failed on a member is tried again. */
  shardRetryMs: 1_000,
  /** Time for the owner of a shard to commit its current batch before handing it over. */
  handOverMsMax: 1_000,
  /** Time to wait for a command's answer before it is sent again, first and longest. */
  clusterAnswerMs: 5_000,
  clusterAnswerMsMax: 20_000,
  /** Answers of one shard that wait for a state: their number, their bytes, and how long; must be below `clusterAnswerMs`. */
  untilHeldMax: 4_096,
  untilHeldBytesMax: 16 * 1024 * 1024,
  untilHeldMs: 2_000,
  /** How often a member tries to claim a shard after the former owner's last commit. */
  claimTriesMax: 10,

  // Copies and images of shards

  /**
   * A copy of a shard writes several commits of the log as one: at most so many, at most so many bytes; how long the first of them waits, and how long
   * they wait once no more commits come.
   */
  copyHeldCommitsMax: 256,
  copyHeldBytesMax: 2 * 1024 * 1024,
  copyHeldMs: 2_000,
  copyHeldInPauseMs: 100,
  /** How many messages a purge of delivered commands and events must remove to be worth its cost. */
  logPurgeSpan: 50_000,
  /** Images kept for each shard. The log keeps everything after the oldest of them, and is not purged before there are so many. */
  imagesKept: 2,
  /** How often a member checks whether an image is due. */
  imageLookMs: 10_000,
  /**
   * An image is due after `imageEntriesMin` entries since the last one, and that many for each actor in it; or when the journal has grown by so many bytes and
   * has doubled. So the cost of images is proportional to what is committed: 11 µs of CPU for each actor (measured), about 3 µs for each entry.
   */
  imageEntriesPerActor: 4,
  imageBytesMin: 64 * 1024 * 1024,
  /** How many times overdue an image must be before the owner makes it instead of the standby. */
  imagePatience: 3,
  /** Bytes of one message of an image, bytes sent per second, and bytes requested ahead. */
  imageChunkBytes: 512 * 1024,
  imageBytesPerSecond: 32 * 1024 * 1024,
  imageReadAheadBytes: 8 * 1024 * 1024,
  /** Silence after which reading an image is given up. */
  imageSilenceMs: 5_000,
  /** Images that one member loads at a time. */
  imageLoadsMax: 4,
}
