/**
 * The gates of the formats up to `OLDEST_WRITTEN_FORMAT` (formats.ts). A live step passes all of them. Only the replay
 * of an older entry takes the earlier behavior, so that behavior stays wherever a stored entry can lead to it.
 *
 * Releases up to 2.0 stored in an entry only the highest format whose feature the step had used, which may be lower
 * than the format that the step ran with. So a row answers only for its own feature, and cannot guard anything new.
 */

/**
 * For each feature, the format that has introduced it. Each comment says what the gate allows, and what came before.
 */
export const PAST_FORMAT_OF = {
  /** An entry records the code changes that its workflow adopts (`JournalEntry.patches`). Before, it recorded none. */
  patches: 2,
  /**
   * A failure can ask for a longer wait (`Failure.retryAfterMs`), or end its whole invocation or actor
   * (`Failure.ends`). Before, both were ignored, and only the retry policy decided.
   */
  failureHints: 2,
  /**
   * References, messages and timers name one of the successive actors at an address (`instance`). Before, they had only
   * the address, so a restarted child could get the messages for its predecessor.
   */
  instances: 2,
  /**
   * A timer has the position of the entry that set it, so timers that are due together fire in the order in which they
   * were set. Before, nothing stored that order across actors.
   */
  timerPositions: 2,
  /**
   * An attempt that a member's graceful shutdown interrupted runs again under its number (`isInOrder` of the operation
   * `gone`). Before, it counted as lost, as after a crash.
   */
  orderedLosses: 2,

  /**
   * Messages, timers and the operation `spawn` carry a sort key (`place`, see sort-key.ts). Before, the timers of a
   * parent and its children were ordered by position alone, which can differ from XState's order.
   */
  sortKeys: 3,
  /**
   * A task counts the processes that died while it ran (`Task.deaths`, `begunWith`), so that an activity which crashes
   * its process can be found. Before, only its attempt number rose.
   */
  taskDeaths: 3,
  /**
   * An actor can start another root actor and wait for it: `link` of a start and of a record, the operation `cancel`,
   * and the task state `linked`. Before, such a call waited for this format.
   */
  links: 3,

  /**
   * With `reopen`, a start replaces a root actor that has ended, and keeps its command ids. Before, the ended actor
   * stayed, whatever its definition said.
   */
  reopening: 4,
  /**
   * Attempts wait in queues until they are claimed: the task state `offered`, `Task.lease`, the operations `claim` and
   * `unclaim`, and the requests `poll`, `report` and `queue`. Before, an attempt was ready to run at once, whatever its
   * queue or throttle.
   */
  queues: 4,
  /**
   * An agent has a state of its own, with pages of messages (machines/agent/agent.ts). Before, it ran as a workflow
   * with recorded steps, and conversations and agents with actors could not start.
   */
  agentState: 4,

  /**
   * Workflows run by version 5 of the rules for recorded steps (machines/workflow/recorded-steps.ts): they buffer early
   * events, and wait for the actors that they end. Before, they ran by the first rules, which
   * machines/workflow/legacy.ts keeps.
   */
  workflowRules: 5,
  /**
   * A workflow queues the steps for which it has no capacity (`JournalEntry.capacity`), a step may have more effects,
   * and a workflow's effects are counted by kind. Before, all effects counted together toward a lower limit.
   */
  queuedSteps: 5,
  /**
   * In a digest, a running hash stands for long recorded steps, or for many children of a machine. Before, each digest
   * covered them in full.
   */
  summarizedDigests: 5,
  /**
   * The values of `Math.random` and `crypto` in a step depend on the actor's address (machines/common/random.ts).
   * Before, a seed had 32 bits, which came from the actor's incarnation and the entry's number alone.
   */
  actorSeeds: 5,
  /**
   * A child that is stopped may clean up first (`cleansUp` of the operation `stop`), and reports an error in that
   * clean-up (`Failure.isOfCleanUp`). Before, it ended at once.
   */
  cleanUps: 5,
  /**
   * A child that is cleaning up holds the `spawn` and the messages for the next child at its address
   * (`ActorRecord.successor`). Before, no child held them, since a stopped child ended at once.
   */
  successors: 5,
  /** A record keeps the reason of its first cancellation (`ActorRecord.cancelled`). Before, it did not. */
  cancelReasons: 5,
  /**
   * An actor can start another without waiting for its end (`isDetached`). Before, such a call waited for this format.
   */
  detachedStarts: 5,
  /** An actor's ask passes its `argument` to the selector. Before, the argument was dropped. */
  askArguments: 5,
  /** A misspelled name in the input of `starts` or `asks` fails the invocation. Before, the name was ignored. */
  checkedInputNames: 5,
  /**
   * Changed retries and deadlines take effect within a version, and the entry records them (`JournalEntry.policies`).
   * Before, steps kept the values with which the version first ran.
   */
  changedPolicies: 5,
  /**
   * If a schema has changed the value of a start or an event, the entry keeps the hash of what was sent (`sentHash`),
   * by which a repeat is recognized. Before, it had only the changed value.
   */
  sentHashes: 5,
  /** A store applies an event that has a handler but no entry in `schemas.events`. Before, that event was unhandled. */
  unlistedStoreEvents: 5,
  /**
   * An agent's state and pages hold the window, step records, metadata, data parts and files, and the inputs of its
   * activities have `format`. Before, agents ran by the rules of format 4 in machines/agent/legacy-formats.ts.
   */
  agentRecords: 5,
  /**
   * The state of a schedule has `runs`, and is converted at its next step. Before, its older machine took each step.
   */
  scheduleRuns: 5,
  /**
   * A consumer group notes when it read, and which events it may have missed (`readAt` and `missed` in its state).
   * Before, the fields that tell it so were removed from its events.
   */
  missedEvents: 5,

  /**
   * Command ids that leave a record move to the journal's index (`Commit.ids`, `ActorRecord.hasOlderIds`), and a child
   * keeps the ids of its predecessor. Before, an actor remembered only the ids in its own record.
   */
  idIndex: 6,
  /**
   * Idempotency keys are stored: `keyHashes` of entries and invocations, `Task.key`, and `key` of a token. Before, a
   * key was derived from the position of its call alone, which another call may have after a restore.
   *
   * The identity of a store needs no gate, since older members ignore it. It is a row of the table `fingerprint`, or
   * the key `store` in the bucket of shards.
   */
  storedKeys: 6,
  /**
   * Workflows run by version 6 of the rules for recorded steps: the steps hold hashes of their inputs and the key of a
   * fork's original, and a step cannot be yielded twice. Before, the inputs of steps were not recorded.
   */
  inputHashes: 6,
  /** In a step, the `constructor` of a date is the step's global `Date`. Before, it was the native class. */
  dateConstructors: 6,
  /**
   * Also part of version 6 of the workflow rules:
   * - Code gets the result of a `shield` before its stop, and a failed task leaves no caller waiting.
   * - A restart that is called off runs the `finally` blocks.
   * - A full workflow may use a reserve above `recordBytesMax` to clean up (the operation `overflow`). Before, the step
   *   that exceeded the limit failed.
   */
  endings: 6,
  /**
   * A record shows the failure of a background task (`ActorRecord.failedTask`, also in restore points, and
   * `RecordIndex.hasFailedTask`). Before, it did not, so the failure was not listed as a problem.
   */
  failedTasks: 6,
  /** A store applies an event that was sent to it with a delay. Before, that event was unhandled. */
  delayedStoreEvents: 6,
  /**
   * The digest of every entry has a hash of its effects (runtime/core/engine/step/entry.ts). Before, only a sample of
   * entries had a digest, which was one hash of state and effects together.
   */
  effectHashes: 6,
  /**
   * `ref.send()` within a machine's step, as in `assign`, works like `sendTo`. Before, a reference threw, and a new
   * child got nothing. A custom action needs no gate, since it sends plain messages.
   */
  sendsOfActions: 6,
  /**
   * A failed actor holds commands until it is resumed (`ActorRecord.undelivered`), and does not remember the id of an
   * event that it has not handled. Before, it held nothing and remembered the id, so a repeat had no effect.
   */
  undeliveredCommands: 6,
  /**
   * Steps see and store an error with its class and its own fields, and an instance as its nearest defined class.
   * Before, errors lost both, and an instance was stored as the first class that matched (actors/codec/legacy.ts).
   */
  wholeValues: 6,
  /**
   * An actor can call a workflow: a message with both `isCall` and `ask`, and `ActorRecord.callers`. Before, such a
   * call waited for this format.
   */
  actorCalls: 6,
  /**
   * The reason of a cancellation reaches the workflow's code, its children and the actors that it has started
   * (`senderReason` of `stop` and `cancel`). Before, they were cancelled without it.
   */
  passedReasons: 6,
  /**
   * A consumer group can read each shard's own event log: `shards`, `behind` and `legacy` in its state, and
   * `PublishedEvent.groups`. Before, a group in a cluster had one offset, in the stream `EVENTS`.
   */
  shardOffsets: 6,
  /**
   * Agents have `input` of an approval, `schemaInput` of a call, answer tools, and an error for a sub-agent that has
   * not finished. Before, they ran by the rules of format 5 in machines/agent/legacy-formats.ts.
   */
  agentCalls: 6,
  /**
   * A fork gets copies of the children that hold parts of its state, such as an agent's older messages
   * (`RestorePoint.archive`). Before, they were not copied.
   */
  forkedArchives: 6,
  /** A reset or fork marks an agent's open calls with `isRestored`. Before, it restored the agent's state unchanged. */
  restoredCalls: 6,

  /** Steps can run by edition 2, which their entries record (`JournalEntry.edition`). Before, all ran by edition 1. */
  editions: 7,
  /** A machine can start from a snapshot of XState (start-snapshot.ts). Before, such a start was refused. */
  startSnapshots: 7,
  /**
   * Idempotency keys can derive from a seed, which an actor passes on to the actors that it starts (`ActorRecord.keys`,
   * and `keySeed` of a start, an invocation and a `spawn`). Before, they derived from positions.
   */
  keySeeds: 7,
  /**
   * A consumer group can gain an event type (`addedUntil` in its state, `passedBy` of its events). Before, that failed.
   */
  addedEventTypes: 7,
  /**
   * A schedule counts the ticks that it skips in a row (`skipping`), and reports them as a problem. Before, it did not.
   */
  skippedTicks: 7,
  /**
   * A `stop` or `cancel` can tell its receiver to wait for running attempts, since a compensation may follow
   * (`awaitsAttempts`). Before, the receiver was not told.
   */
  passedWaits: 7,

  /**
   * A workflow whose record is full is suspended until the limit is raised, or until `dropCommand` gives it up.
   * Before, it ended with an error.
   */
  fullRecords: 8,
  /**
   * After a worker reports that an attempt succeeded too `late`, the next claim can get more time (`attemptMs` of
   * `claim`). Before, every attempt had the same timeout.
   */
  longerLeases: 8,
  /**
   * The key seed of a scheduled run derives from its tick. Before, it derived from the id of the start, which differs
   * if the schedule starts the tick again after a restore.
   */
  tickSeeds: 8,
  /**
   * A command that waits in the journal keeps the time at which it was first stored (`Command.storedAt`), and an
   * overdue `receive` or `sleep` waits for events that were stored in time (`OVERDUE_WAIT`). Before, a wait whose date
   * had passed ended at once.
   */
  storedTimes: 8,
  /**
   * A call can be paused and settled: the operations `settle`, `pauseCall` and `useKey`, what they store in tasks, and
   * the stuck events of consumer groups. Before, `settle` was refused, and none of this was stored.
   */
  settledCalls: 8,
  /**
   * An agent runs the activity `check` on an unchecked call of an actor tool before it starts that actor. Before, it
   * started the actor without the check.
   */
  checkedApprovals: 8,
  /**
   * A record notes the work that an edit or an import has not begun (`ActorRecord.marks`), and an upgrade or a batch
   * can `begin` it. Before, `begin` was refused.
   */
  workMarks: 8,
  /**
   * A patch can be recorded after its run has passed it (machines/workflow/late-patches.ts). Before, that only logged a
   * warning.
   */
  latePatches: 8,
  /**
   * If an edit has removed the timeout of a `receive`, a workflow ignores the old timer, and goes on waiting.
   * Before, the timer was delivered to the workflow.
   */
  removedTimeouts: 8,

  /** With `emitAnswers`, an agent emits the event `answered`, and keeps `answerUsage`. Before, it did neither. */
  answerEvents: 9,
  /**
   * The message of a `sends` becomes a dead letter if it cannot be delivered (`mustArrive`). Before, a `sends` waited
   * for this format.
   */
  recordedMessages: 9,
  /** The state of a workflow counts the messages that it has sent (`WorkflowData.sent`). Before, it did not. */
  countedMessages: 9,
  /** A failed workflow keeps the events of its mailbox. Before, its last state had none. */
  keptMailboxes: 9,
  /**
   * At its default timeout, an ask goes on waiting if it is still waiting its turn: the operations `extendAsk` and
   * `checkAsk`, and `mayWait` of an ask. Before, it failed at that time.
   */
  patientAsks: 9,

  /**
   * The key seed of a start without an id derives from its address, and journals keep the positions of removals.
   * Before, such a start got no seed from its address.
   */
  addressSeeds: 10,
  /**
   * A quarantine holds and queues the asks and calls that have `mayWait`, which calls now get too. Before, it refused
   * them.
   */
  quarantinedAsks: 10,
  /**
   * The hash by which an actor recognizes a repeated start or event leaves out undefined fields. Before, it covered
   * them, so the same command conflicted with itself once JSON had dropped those fields.
   */
  definedFieldHashes: 10,

  /**
   * A busy machine holds the events of its `defer` list: `earlyEvents` and `lastListed` of a record, `listedAt` and
   * `deferredSeq` of a command, and the operation `undefer`. Before, `defer` had no effect.
   */
  deferredEvents: 11,
  /**
   * An interrupted attempt whose activity has since got a limit returns to its queue by `unclaim`, which sets
   * `Task.keySince` and keeps the attempt's turn. Before, it ran again without regard to the limit.
   */
  addedLimits: 11,
  /**
   * A machine's timer with a negative delay can keep its past time (`OVERDUE_WAIT`). Before, the delay counted as 0.
   */
  overdueDelays: 11,

  /**
   * An agent runs the call of a tool with `replay: 'never'` at most once, under a source of its own
   * (machines/agent/open-calls.ts). Before, that call was repeated after an interruption like any other.
   */
  onceTools: 12,
  /**
   * An entry has the inputs of the calls that it begins (`JournalEntry.calls`), and an inline step stores its option
   * `keepInput`. Before, only a replay gave the inputs. No replay reads `calls`, so entries do not record its use.
   */
  keptCalls: 12,
  /**
   * A conversation reads the modes `steer` and `append` of a message and the `checkedSeq` of an event, and starts no
   * tool while an edit is pending. Before, both fields were ignored.
   */
  messageModes: 12,
  /**
   * In an upgrade, a delay function that replaces a fixed delay is called as if it were the time at which the state was
   * entered, a computed timer keeps its time if its delay is renamed or becomes fixed, and `migrate` may return
   * `reschedule`. Before, the time left until a date was counted from the entry, a computed timer could be shortened,
   * and `reschedule` was ignored.
   */
  upgradedTimers: 12,
  /** An upgrade starts the timer of `idleMs` in an idle conversation that has none. Before, it did not. */
  upgradedIdleTimers: 12,
  /**
   * The delay of an `after` may be NaN or infinite if one step enters and leaves its state. Before, the step failed.
   */
  unusedDelays: 12,

  /**
   * A local consumer can claim shards: `claims` of a group's state, and `claim` of a `SYNC`. Before, the option `local`
   * had no effect.
   */
  shardClaims: 12,

  /**
   * In a step, `crypto` derives its values from real randomness, which the entry and a workflow's recorded steps keep
   * (`JournalEntry.entropy`). Before, it derived them from the step's position and time, so they could be computed.
   */
  entropy: 13,
  /** A schedule counts how far its queue of ticks has grown (`queueGrowth`), and reports that. Before, it did not. */
  queuedTicks: 13,

  /**
   * An agent remembers the keys of its failed tool calls (`failedCalls`), and gives them to equal calls as `key`.
   * Before, every call had its own id as its key.
   */
  repeatedToolCalls: 13,
  /**
   * An answer that fails, or is stopped between two attempts, keeps the text that was streamed: `isCutOff` and
   * `failure` of an answer, and `shown` in the input of `stopping`. Before, that text was taken back.
   */
  shownTexts: 13,
  /**
   * A timer that an edit has added begins for the actors that wait, and other missed work is listed as a problem: the
   * operation `adoptEdit`, `dismiss` of an upgrade, the marks of timeouts, and `WorkMark.listedAt` with the statuses
   * `begun` and `dismissed`. Before, such work caused a warning, and only an operator could begin it.
   */
  addedWork: 13,
  /** A store keeps what a handler has changed in place, whatever it returns. Before, that needed a new context. */
  changesInPlace: 13,
  /**
   * While its shard catches up, a machine's timer whose delay function has raised a negative delay to 0 is due at the
   * date that has passed. Before, it was due at once, and so beat the events that were stored before that date.
   */
  clampedDelays: 13,

  /**
   * Calls in doubt are looked up and listed: `isKeyUnread` of a failure and a hand-off, the operation `readKey`,
   * `Task.keylessAttempts`, `Task.lookupAt`, and the letters of stopped calls. Before, every paused call showed its
   * key, no `lookup` ran, and a stopped call left at most a line in the log.
   */
  callsInDoubt: 13,
  /** A call whose attempts keep throwing a `TypeError` or `ReferenceError` waits for hours. Before, `maxMs` applied. */
  bugBackoff: 13,

  /**
   * A workflow that is stopped or ends leaves no work half done. Its rows record that they ran by these rules:
   * - A stopped saga gets the result of its running step, and a stop lets a running `finally` block finish. Before, the
   *   stop dropped the result, and interrupted the block. An actor's result says whether it has followed the actor's
   *   `cancelEvent` (`isAfterCancel`). A row may begin with the outcome `HALTED`.
   * - A branch that loses or fails in `race` or `allSettled` is undone. Before, its compensations stayed with the code
   *   around it.
   * - A run that returns waits for the first attempts of its tasks' calls (`isLastAttempt` and `endsAtHandOff` of an
   *   invocation). Before, it stopped those calls at once.
   * - Events that no code has read return to the mailbox, and become dead letters at the end. Before, they were logged.
   * - A `continueAsNew` that would skip a `finally` block is a mistake, and so is a replay that sends other messages.
   *   Before, both caused at most a warning.
   */
  finishedWork: 13,
  /**
   * An actor that a cancellation ends in one step first waits for its running attempts, if a compensation may follow
   * (runtime/core/engine/step/calls/draining.ts). Before, it ended at once.
   */
  drainedActors: 13,
} as const
