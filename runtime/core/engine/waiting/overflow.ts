/**
 * Queues the events for which an actor has no room, and steps them in their order once it has.
 *
 * Suppose a stream delivers 5,000 payments to one workflow, whose mailbox holds 1,000:
 * 1. Queue. Payment 1,001 does not fit, so `queueIfNoRoom` stores it as a waiting command, and `queueBehindOthers`
 *    does the same with all later ones. They go into the open commit, so the stream moves on and other actors do not
 *    wait. admission.ts decides which commands are queued.
 * 2. Notice. The workflow takes some payments out of its mailbox. Any step may make room, or change what a `receive`
 *    awaits, so `beforeCommit` notes each actor with a queue that the commit touches.
 * 3. Offer. `beforeCommit` then delivers the payments that seem to fit, or are awaited, to the loop again. They stay
 *    in the queue.
 * 4. Release. The stepper brings each offer to `release`. If other commands have taken the room meanwhile, the payment
 *    stays queued. Otherwise the timers that were due before it was stored fire, it leaves the queue, and it is
 *    stepped. If the workflow has ended for good, the payment is orphaned: it becomes a dead letter, or an error for
 *    an actor that asked.
 *
 * Invariants:
 * - An event passes earlier ones only if a `receive` or a busy machine takes it and none of them.
 * - No timer fires while its actor awaits a queued event that was stored before the timer's time.
 * - An offer alone changes nothing.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { CommandHeldError, OverloadedError, type PerdureError } from '#actors/errors/errors.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import { ERASED } from '#actors/model/audit.ts'
import type { ActorEvent, Command, MessageCommand } from '#actors/model/command.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { required } from '#actors/util/invariant.ts'
import { withoutDeployFields } from '../commit/command-fields.ts'
import type { Extension, Host, Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { addDeadLetter, orphanedEventError, refuse } from '../commit/unapplied.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { type ActorInstance, isRunning } from '../step/actor-instance.ts'
import { commandOrigin } from '../step/command-origin.ts'
import { implicitStartFor, mayReopen } from '../step/create-actor.ts'
import { suspendCommand } from '../step/held/suspension.ts'
import { eventChecks, parseCommand } from '../step/parse-command.ts'
import { BEFORE_TIMERS, fireEarlierTimers, storedTimeOf } from '../stored-input/stored-time.ts'
import { awaitsType, isAnsweredAtOnce, mayQueue, mustWaitForRoom } from './admission.ts'
import { type EventQueue, mayMatch, type QueuedEvent } from './event-queue.ts'
import { hasRoom } from './room.ts'
import { keyOf, type WaitingCommands } from './waiting-commands.ts'

interface OverflowHost extends Host {
  readonly refusal: PerdureError | undefined
  deliver(delivery: Delivery): void
}

/**
 * Where an event joins a queue. An arrival goes to the back. An event that is older than the queue goes to the front:
 * a suspended workflow holds events 1 to 256, and 257 is queued. When it resumes, only 1 to 200 fit into its mailbox,
 * so 201 to 256 must go before 257.
 */
type QueueEnd = 'front' | 'back'

/** The rank of all events at the back. Each run of events that goes to the front gets a lower one. */
const BACK_RANK = 0

/** The most that is offered at once, so that other input gets its turn. */
const OFFER_EVENTS_MAX = 256
const OFFER_BYTES_MAX = 4 * 1024 * 1024

export class Overflow implements Extension {
  readonly #waiting: WaitingCommands
  readonly #options: ShardOptions
  readonly #host: OverflowHost
  /** The actors that may have become able to take a queued event. */
  #actorsToOffer = new Set<Address>()
  /** The events on their way to `release`. Nothing is offered until all are back, or one could be offered twice. */
  readonly #offeredIds = new Set<string>()
  /** The offered events whose schemas this process has run. */
  readonly #checkedEvents = new WeakSet<ActorEvent>()
  /** The event that has just left its queue. It is stepped next, so `queueIfNoRoom` must not queue it again. */
  #releasedEvent: ActorEvent | undefined
  /** The actors that are still being offered events from before `#resumedAt`. */
  #actorsBehind = new Set<Address>()
  /** When the shard last started or resumed. Later arrivals do not count, or one busy actor would hold all timers. */
  #resumedAt: number

  constructor(options: ShardOptions, host: OverflowHost, waiting: WaitingCommands) {
    this.#waiting = waiting
    this.#options = options
    this.#host = host
    this.#resumedAt = options.clock.now()
    this.#readQueues()
  }

  resumed(): void {
    this.#resumedAt = this.#options.clock.now()
  }

  rolledBack(): void {
    this.#readQueues()
  }

  /**
   * Whether the timers of a shard that catches up must wait (stored-input/catch-up.ts). An event that was queued before
   * the downtime may cause a message that is in time for another actor's deadline.
   */
  get isBehind(): boolean {
    return this.#actorsBehind.size > 0
  }

  #readQueues(): void {
    this.#actorsToOffer = new Set(this.#waiting.queues.keys())
    this.#actorsBehind = new Set(this.#waiting.queues.keys())
    this.#offeredIds.clear()
    if (this.#waiting.queues.size > 0) this.#restoreFrontRanks()
  }

  /**
   * A crash may interrupt a run of events that go to the front, after the poison detector has stored the rest as
   * pending. Those must get the rank of the first ones, or they would pass them.
   */
  #restoreFrontRanks(): void {
    for (const command of this.#options.journal.pending()) {
      const queue = this.#waiting.queues.get(command.target)
      if (queue === undefined || command.kind !== 'message') continue
      // An offer (`heldAs`) is in its queue already, and a new message goes to the back. Any other pending message
      // belongs to a run for the front. If the first event has `BACK_RANK`, that run has not begun yet.
      if (command.heldAs !== undefined || this.#isNewMessageOfThisShard(command)) continue
      const { rank } = required(queue.events[0], 'a queue has an event')
      queue.frontRank = rank === BACK_RANK ? undefined : rank
    }
  }

  /** Whether an actor of this shard has just sent the command. A `stored` command is old: its target has held it. */
  #isNewMessageOfThisShard(command: Command): boolean {
    return commandOrigin(command, undefined) === 'actor' && this.#options.isHere?.(command.sender!) !== false
  }

  // 1. Queue

  /**
   * Adds an arrival from a stream or an outbox to its actor's queue, if there is one. This happens before the poison
   * detector can store the arrival, so an event that the detector has stored is always older than the queue.
   */
  queueBehindOthers(command: Command, delivery: Delivery | undefined, open: OpenCommit): boolean {
    if (delivery?.wantsNoReply !== true || !this.#waiting.queues.has(command.target)) return false
    const isOffer = command.heldAs !== undefined
    if (isOffer || delivery.refusal !== undefined) return false
    // `queueIfNoRoom` reopens a failed actor first.
    if (!mayQueue(command, delivery, open) || wouldReopenActor(command, open)) return false
    return this.#enqueue(command, delivery, 'back', open)
  }

  /**
   * Returns when a command for an actor with a queue was stored, so that the stepper first fires the timers that were
   * due by then. Those timers may have been postponed (`#postponeTimer`).
   */
  storedTime(command: Command, delivery: Delivery | undefined, open: OpenCommit): number | undefined {
    if (this.#releasedEvent === undefined && !this.#waiting.queues.has(command.target)) return undefined
    return this.#host.isPaused ? undefined : storedTimeOf(command, delivery, open)
  }

  /** Queues an event that cannot be stepped yet, and postpones a timer that a queued event must precede. */
  queueIfNoRoom(command: Command, delivery: Delivery | undefined, steps: Steps, wasHeld: boolean): boolean {
    if (command.kind === 'message' && command.event === this.#releasedEvent) {
      this.#releasedEvent = undefined
      return false
    }
    const { open } = steps
    const queue = this.#waiting.queues.get(command.target)
    if (queue !== undefined) {
      if (command.kind === 'timer') return this.#postponeTimer(command.timer, queue, open)
      // This step may replace or erase an ended actor, so its end is noted first.
      queue.noteEnd(open.tryActor(command.target))
      if (endRequestIn(command)?.reason === ERASED) queue.isErased = true
    }
    if (command.kind !== 'message' || !mayQueue(command, delivery, open)) return false
    // A machine has deferred this event, and is now ready for it.
    if (command.deferredSeq !== undefined && isRunning(open.tryActor(command.target))) return false
    // The new actor gets the queued events before this one. If its start throws, this event's step reports that.
    if (queue !== undefined && wouldReopenActor(command, open) && !reopenActor(command, steps)) return false

    const isArrival = delivery !== undefined || (!wasHeld && this.#isNewMessageOfThisShard(command))
    return this.#enqueueIfBlocked(command, delivery, isArrival ? 'back' : 'front', open)
  }

  /** Returns true if the actor awaits a queued event from before the timer's time. The loop fetches the timer again. */
  #postponeTimer(timerNumber: number, queue: EventQueue, open: OpenCommit): boolean {
    const actor = open.tryActor(queue.address)
    const dueAt = actor?.record.timers.find(({ number }) => number === timerNumber)?.dueAt ?? BEFORE_TIMERS
    this.#actorsToOffer.add(queue.address)
    for (const { storedAt } of queue.awaited(actor, open.now)) {
      if (storedAt < dueAt) return true
    }
    return false
  }

  #enqueueIfBlocked(
    command: MessageCommand,
    delivery: Delivery | undefined,
    end: QueueEnd,
    open: OpenCommit,
  ): boolean {
    const queue = this.#waiting.queues.get(command.target)
    // An arrival must follow any queue. An older event must follow only those that have just gone to the front.
    const mustFollowOthers = end === 'back' ? queue !== undefined : queue?.frontRank !== undefined
    if (!mustFollowOthers && !mustWaitForRoom(command, delivery, queue, open)) return false
    return this.#enqueue(command, delivery, end, open)
  }

  /** Queues the event, or gives it up if the queues are full. Returns false if it must be stepped after all. */
  #enqueue(
    command: MessageCommand,
    delivery: Delivery | undefined,
    end: QueueEnd,
    open: OpenCommit,
  ): boolean {
    if (this.#options.time === 'event') return false
    if (isAnsweredAtOnce(command, open.tryActor(command.target), open)) return false

    const { attempts: _, unheard: __, ...asSent } = withoutDeployFields(command) as MessageCommand
    // This reply reports no failure. It tells the sender that the event is stored, and waits for room.
    const error = new CommandHeldError(command.target, undefined, open.position, false)
    // A repeat of a queued event gets the same reply, and is not stored again.
    if (!this.#waiting.room.byKey.has(keyOf(asSent))) {
      const limitError = this.#findLimitError(command.target)
      if (limitError !== undefined) return this.#giveUpBeyondLimit(asSent, delivery, limitError, open)
      // An event without a delivery keeps the stored time of the step in progress, if that step has one.
      const storedAt = (delivery ? undefined : open.storedAt) ?? storedTimeOf(command, delivery, open)
      this.#store(asSent, storedAt, end, error, open)
    }
    open.reply(delivery, { ok: false, error })
    return true
  }

  #store(
    command: MessageCommand,
    storedAt: number,
    end: QueueEnd,
    error: PerdureError,
    open: OpenCommit,
  ): void {
    const rank = end === 'back' ? BACK_RANK : nextFrontRank(this.#waiting.queues.get(command.target))
    this.#waiting.add(command, { storedAt, rank }, error, open)
    if (end === 'front') this.#waiting.queues.get(command.target)!.frontRank = rank
    if (this.#host.isPaused) this.#actorsBehind.add(command.target)
  }

  /** The queues of a shard may use half of the limits for commands that wait for a deploy. */
  #findLimitError(target: Address): PerdureError | undefined {
    const { deployCommandsMax, deployBytesMax } = this.#options.limits
    const { count, bytes } = this.#waiting.room
    if (count >= deployCommandsMax / 2) return queuesFullError('deployCommandsMax', deployCommandsMax, target)
    if (bytes >= deployBytesMax / 2) return queuesFullError('deployBytesMax', deployBytesMax, target)
    return undefined
  }

  /** Gives up an event that fits into no queue, and must not pass its actor's. Returns false if it may be stepped. */
  #giveUpBeyondLimit(
    command: MessageCommand,
    delivery: Delivery | undefined,
    error: PerdureError,
    open: OpenCommit,
  ): boolean {
    const queue = this.#waiting.queues.get(command.target)
    if (queue === undefined) return false
    // A batch counts the refusal, so its event needs no dead letter.
    if (command.onlyIf !== undefined) return false
    const actor = open.tryActor(command.target)
    const { type } = command.event
    // An awaited event needs no room, and may pass the queue if no earlier event of its type is in it.
    if (awaitsType(actor, type, open.now) && !queue.hasType(type)) return false

    giveUp(open, command, error)
    open.reply(delivery, { ok: false, error })
    // If a fix resumed the actor by itself, later commands and timers would pass this dead letter.
    const suspension = actor?.record.quarantine?.suspension
    if (actor && suspension && !suspension.needsOperator) {
      open.send(suspendCommand(actor.record, suspension.error, { needsOperator: true }))
    }
    return true
  }

  // 2. Notice, and 3. Offer

  /** Events are offered before a commit, when the newest states are at hand. An empty commit is not written. */
  get wantsCommit(): boolean {
    const hasWork = this.#actorsToOffer.size > 0 && this.#offeredIds.size === 0
    return hasWork && !this.#host.isPaused && this.#host.refusal === undefined
  }

  beforeCommit(open: OpenCommit): void {
    const { queues } = this.#waiting
    for (const root of open.removals?.roots ?? []) this.#actorsBehind.delete(root)
    if (queues.size > 0) {
      for (const address of open.instances.keys()) {
        if (queues.has(address)) this.#actorsToOffer.add(address)
      }
    }
    this.#releasedEvent = undefined
    if (this.wantsCommit) this.#deliverOffers(this.#chooseOffers(open))
  }

  /** The events that the commit has queued now have ids, so they can be offered. */
  committed(_: unknown, { waitingCommands }: OpenCommit): void {
    for (const { command } of waitingCommands)
      if (this.#waiting.queues.has(command.target)) this.#actorsToOffer.add(command.target)
  }

  #chooseOffers(open: OpenCommit): Delivery[] {
    const offers: Delivery[] = []
    let offeredBytes = 0
    for (const address of this.#actorsToOffer) {
      // `release` adds it again, behind the others, so that the actors take turns.
      this.#actorsToOffer.delete(address)
      const wasBehind = this.#actorsBehind.delete(address)
      const queue = this.#waiting.queues.get(address)
      if (queue === undefined) continue
      const events = queue.next(open.tryActor(address), this.#options.limits, open.now)
      for (const { id, bytes, storedAt } of events) {
        // The actor stays behind as long as it can take events that were stored before the shard started or resumed.
        if (wasBehind && storedAt <= this.#resumedAt) this.#actorsBehind.add(address)
        // The event is not durable yet. `committed` notes the actor again.
        if (id === undefined) break
        const command = { heldAs: id, ...this.#readCommand(id) }
        this.#offeredIds.add(id)
        this.#checkedEvents.add(command.event)
        offers.push({ command, bytes, storedAt, wantsNoReply: true, respond() {} })
        offeredBytes += bytes
        if (offers.length >= OFFER_EVENTS_MAX || offeredBytes >= OFFER_BYTES_MAX) return offers
      }
    }
    return offers
  }

  /** Gives the offers to the loop. A step cannot wait for asynchronous schemas, so those run first. */
  #deliverOffers(offers: readonly Delivery[]): void {
    const { bindings } = this.#options
    const deliver = (): void => {
      if (this.#host.refusal !== undefined) return
      for (const offer of offers) this.#host.deliver(offer)
    }
    const checks = offers.flatMap(({ command }) =>
      bindings.has(typeOf(command.target)) ? eventChecks(command, bindings, false) : [],
    )
    if (checks.some(check => check instanceof Promise)) void Promise.allSettled(checks).then(deliver)
    else deliver()
  }

  #readCommand(id: string): MessageCommand {
    return this.#waiting.read(id) as MessageCommand
  }

  // 4. Release

  /** Takes an offered event out of its queue, if it may still leave. Returns whether it is to be stepped. */
  release(id: string, open: OpenCommit, command: Command, steps: Steps): boolean {
    const event = this.#waiting.room.byId.get(id)
    this.#offeredIds.delete(id)
    if (event === undefined || command.kind !== 'message') return false
    this.#actorsToOffer.add(command.target)
    if (this.#host.isPaused || !this.#mayLeaveQueue(event, command, open)) return false

    if (!event.isOrphaned) {
      const { position } = open
      fireEarlierTimers(command, event.storedAt, steps)
      // A timer may have ended the actor, or changed what it awaits.
      const hasTimerFired = open.position > position
      if (hasTimerFired && !this.#mayLeaveQueue(event, command, open)) return false
    }
    this.#waiting.remove(id, open)
    if (event.isOrphaned) {
      giveUp(open, this.#readCommand(id), orphanedEventError(command))
      return false
    }
    this.#releasedEvent = command.event
    return true
  }

  /** Whether the event is orphaned, is the first and fits, or is the first that its actor awaits. */
  #mayLeaveQueue(event: QueuedEvent, command: MessageCommand, open: OpenCommit): boolean {
    const { queue } = event
    const actor = open.tryActor(queue.address)
    queue.noteEnd(actor)
    // The erasure removes the whole queue, and must leave no dead letter.
    if (queue.isErased) return false
    if (event.isOrphaned) return true
    if (!isRunning(actor)) return false
    // An offer that an earlier process has stored lacks the results of asynchronous schemas.
    if (!this.#checkedEvents.has(command.event) && tryParseEvent(command, actor, open) === undefined)
      return false

    if (event === queue.events[0] && hasRoom(actor, 1, event.bytes, this.#options.limits)) return true
    event.parsed ??= tryParseEvent(command, actor, open)
    return mayMatch(event, actor, open.now) && queue.awaited(actor, open.now).next().value === event
  }
}

/** The rank of the run of events that is going to the front, or one below all others for a new run. */
function nextFrontRank(queue: EventQueue | undefined): number {
  return queue?.frontRank ?? (queue?.events[0]?.rank ?? BACK_RANK) - 1
}

function queuesFullError(limitName: string, limit: number, target: Address): PerdureError {
  const queue = `the queue of events that wait for room (half of ${limitName})`
  return new OverloadedError(queue, Math.ceil(limit / 2), target)
}

/** Makes a dead letter of an event. For an ask or a call, the actor that waits gets the error instead. */
function giveUp(open: OpenCommit, command: MessageCommand, error: PerdureError): void {
  if (command.ask === undefined) addDeadLetter(open, command, toErrorValue(error))
  else refuse(open, command, undefined, error, false)
}

/** Whether the target has failed, and its definition's `reopen` lets a message start a new actor in its place. */
function wouldReopenActor({ target }: Command, open: OpenCommit): boolean {
  const record = open.tryActor(target)?.record
  return record?.status === 'error' && mayReopen(record, open.stepDeps())
}

/** Steps the start that the event implies, but not the event. Returns false if the definition's `create` throws. */
function reopenActor(command: MessageCommand, steps: Steps): boolean {
  let start: Command | undefined
  try {
    start = implicitStartFor(command, steps.open.options)
  } catch {
    return false
  }
  if (start !== undefined) steps.take(start)
  return true
}

/** Returns the event as its schema parses it. Undefined if the schema refuses it, which the event's step reports. */
function tryParseEvent(
  command: MessageCommand,
  { binding }: ActorInstance,
  open: OpenCommit,
): ActorEvent | undefined {
  try {
    const step = { position: open.position + 1, at: open.now }
    return (parseCommand(command, binding, step, open.options.limits) as MessageCommand).event
  } catch {
    return undefined
  }
}
