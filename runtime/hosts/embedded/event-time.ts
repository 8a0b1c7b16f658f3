/**
 * A runtime in event time: each command brings the time at which it happened, and every actor has its own time.
 *
 * An actor's next event waits until the work of its last event has ended, in the actor itself, in its children, and in
 * the actors that they asked or started. A timer that is due at or before the next event fires first. So the result
 * depends only on the input, and not on how fast it is read or how often the process is killed.
 *
 * The order of each actor's commands is kept in memory only: after a crash the sender repeats what was not acknowledged.
 */

import type { AnyActorLogic, EventFromLogic } from 'xstate'
import { throwToCaller } from '#actors/errors/caller-stack.ts'
import { InvalidEventError, type PerdureError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Address, addressOf, childAddress, rootOf } from '#actors/model/address.ts'
import type { Command, InvocationToken, ResultCommand } from '#actors/model/command.ts'
import { behavior } from '#actors/model/definition.ts'
import { hasTask, type Invocation, type Task, taskAt } from '#actors/model/record.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import { invariant, required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { ActorDefinition, AnyDefinition } from '#machines/index.ts'
import type { EventTimeRuntime } from '#runtime/api/client/types.ts'
import {
  type ActorInstance,
  dueRetries,
  dueTimers,
  graceMsOf,
  linkedAddress,
  overdue,
  type StopOptions,
} from '#runtime/core/engine/index.ts'
import { receipt } from '#runtime/core/handle/actor-handle.ts'
import { messageCommand } from '#runtime/core/handle/admission.ts'
import { inOrder } from '#runtime/core/handle/send-order.ts'
import type { Receipt } from '#runtime/core/handle/types.ts'
import { Queue } from '#runtime/core/util/queue.ts'
import { type EmbeddedOptions, EmbeddedRuntime } from './embedded-runtime.ts'

const REPLAY_OPTIONS = new OptionNames<Parameters<EventTimeRuntime['replay']>[3]>('replay', {
  at: true,
  id: true,
})

interface Item {
  readonly command: Command & { readonly at: number }
  resolve(applied: AppliedCommand): void
  reject(error: PerdureError): void
}

/** A root actor with commands that are waiting or in progress. */
interface ActorQueue {
  readonly root: Address
  readonly items: Queue<Item>
  /** The first command, once it is taken from `items`. It stays here while the timers that are due before it fire. */
  next: Item | undefined
  /** Whether a command or a timer was submitted, and has no outcome yet. */
  busy: boolean
  /** The callers of `settled`. */
  idleWaiters: Waiting[]
}

/** A caller that waits for a condition that may never hold. */
interface Waiting {
  resolve(): void
  reject(error: Error): void
}

/**
 * Command ids must not expire by age: weeks of event time may lie between two commands that are in flight together, and both may be
 * sent again after a crash.
 */
export const eventTimeLimits: Partial<Limits> = { recentCommandAgeMsMax: Number.MAX_SAFE_INTEGER }

export class EventTimeEmbedded extends EmbeddedRuntime implements EventTimeRuntime {
  readonly #queues = new Map<Address, ActorQueue>()
  readonly #waits: RealWaits
  #pendingRoots: ReadonlySet<Address> = new Set()
  /** Whether `finish` was called. The input has then ended, so timers fire without waiting for a later command. */
  #finishing = false
  /** Set while the shard tries its suspended actors, whose timers would otherwise be passed over. */
  #resuming: Promise<void> | undefined
  /** Set while `finish` waits until no queue is left. */
  #quiet: Waiting | undefined
  /** Why nothing will be applied any more. */
  #ended: PerdureError | undefined

  constructor(options: Omit<EmbeddedOptions, 'time' | 'onCommitted'>) {
    const limits = { ...options.limits, ...eventTimeLimits }
    // The base class needs `onCommitted` before `this` exists, so the callback finds the runtime through `begun`.
    const begun: { runtime?: EventTimeEmbedded } = {}
    const onCommitted = (instances: Iterable<ActorInstance>) => {
      if (begun.runtime !== undefined) begun.runtime.#committed(instances)
    }
    super({ ...options, limits, time: 'event', onCommitted })
    begun.runtime = this
    this.#waits = new RealWaits(options.clock, command => this.shard.host.submit(command))
    this.#pendingRoots = this.#rootsPending()
    this.service.onEnd(error => this.#end(error))
    if (this.shard.journal.list({ quarantined: true, limit: 1 }).length > 0)
      this.#resuming = this.#awaitResumed()
  }

  async #awaitResumed(): Promise<void> {
    await this.shard.host.whenIdle()
    this.#resuming = undefined
    for (const queue of [...this.#queues.values()]) this.#advance(queue)
  }

  async replay<L extends AnyActorLogic, S>(
    definition: ActorDefinition<L, S>,
    key: string,
    event: EventFromLogic<L>,
    options: { readonly at: number; readonly id?: string },
  ): Promise<Receipt & { handled: boolean }> {
    const { service } = this
    const address = addressOf(definition.type, key)
    REPLAY_OPTIONS.assertForCall(options, address, service.logger)
    const { at, id } = options
    if (!Number.isSafeInteger(at) || at < 0)
      throw new InvalidEventError(address, "milliseconds since 1970 as 'at'", String(at))
    const to = { address, behavior: definition[behavior], service }
    const message = messageCommand(to, event, { id })
    const applied = await inOrder(to, message, given => this.#queued({ ...given, at })).catch(throwToCaller)
    return { handled: applied.handled, ...receipt(applied) }
  }

  #queued(command: Item['command']): Promise<AppliedCommand> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) throw this.#ended
      const queue = this.#queueOf(command.target)
      queue.items.push({ command, resolve, reject })
      this.#advance(queue)
    })
  }

  settled({ type }: AnyDefinition, key: string): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      if (this.#ended !== undefined) throw this.#ended
      const queue = this.#queueOf(addressOf(type, key))
      queue.idleWaiters.push({ resolve, reject })
      this.#advance(queue)
    }).catch(throwToCaller)
  }

  finish(): Promise<void> {
    return this.#finish().catch(throwToCaller)
  }

  /**
   * Fires all remaining timers. Each round takes up to `limit` actors that have timers, and waits until they can do no
   * more. It ends when a round has seen all such actors, and has committed nothing.
   */
  async #finish(): Promise<void> {
    this.#finishing = true
    if (this.#resuming !== undefined) await this.#resuming
    let limit = this.service.limits.dueActorsPageMax
    for (;;) {
      if (this.#ended !== undefined) throw this.#ended
      const { journal } = this.shard
      const { position } = journal
      const due = journal.due('timer', Number.MAX_VALUE, limit)
      for (const { address } of due) this.#queueOf(rootOf(address))
      for (const queue of [...this.#queues.values()]) this.#advance(queue)
      await this.#whenQuiet()
      if (this.#ended === undefined && journal.position === position) {
        if (due.length < limit) return
        // None of these actors could continue, but later ones may.
        limit *= 2
      }
    }
  }

  override async stop(options?: StopOptions): Promise<void> {
    const graceMs = graceMsOf(options, this.service.logger)
    this.#waits.stop()
    await super.stop({ graceMs })
  }

  #whenQuiet(): Promise<void> {
    if (this.#queues.size === 0) return Promise.resolve()
    return new Promise((resolve, reject) => {
      this.#quiet = { resolve, reject }
    })
  }

  #queueOf(root: Address): ActorQueue {
    let queue = this.#queues.get(root)
    if (queue === undefined) {
      queue = { root, items: new Queue(), next: undefined, busy: false, idleWaiters: [] }
      this.#queues.set(root, queue)
    }
    return queue
  }

  /** Roots that a pending command is on its way to, or that wait for one they have sent. */
  #rootsPending(): ReadonlySet<Address> {
    const { pending } = this.shard.host.waiting
    return new Set(pending.flatMap(command => [command.target, command.sender ?? command.target]).map(rootOf))
  }

  #committed(instances: Iterable<ActorInstance>): void {
    // Actors whose sent commands were pending until now may continue too.
    const roots = new Set(this.#pendingRoots)
    this.#pendingRoots = this.#rootsPending()
    for (const instance of instances) {
      const { address, link, child } = instance.record
      roots.add(child === undefined ? address : rootOf(address))
      // The actor that has started this one waits for its activities, and may continue too.
      if (link !== undefined) roots.add(rootOf(link.actor))
      this.#waits.note(instance)
    }
    for (const root of roots) {
      const queue = this.#queues.get(root)
      if (queue !== undefined) this.#advance(queue)
    }
  }

  /** Rejects all pending calls. */
  #end(error: PerdureError): void {
    this.#ended = error
    this.#waits.stop()
    for (const { next, items, idleWaiters } of this.#queues.values())
      for (const item of [...(next === undefined ? [] : [next]), ...items.toArray(), ...idleWaiters])
        item.reject(error)
    this.#queues.clear()
    this.#quiet?.reject(error)
  }

  /**
   * Takes a root actor's next step, once the work of its last step has ended. That is a timer if one is due by the time
   * of the next command, and otherwise that command.
   */
  #advance(queue: ActorQueue): void {
    if (this.#ended !== undefined || this.#resuming !== undefined) return
    if (queue.busy || this.#pendingRoots.has(queue.root)) return
    const family = this.#family(queue.root)
    if (this.#hasPendingWork(family)) return
    if (queue.idleWaiters.length > 0) for (const waiter of queue.idleWaiters.splice(0)) waiter.resolve()
    queue.next ??= queue.items.shift()
    // Without a next command, it is not known yet how far time has gone, so no timer is due until `finish` is called.
    const until = queue.next?.command.at ?? (this.#finishing ? Number.MAX_VALUE : Number.NEGATIVE_INFINITY)
    const timer = firstTimer(family, until)
    if (timer !== undefined) return this.#step(queue, timer)
    const { next } = queue
    if (next === undefined) return this.#close(queue)
    queue.next = undefined
    this.#step(queue, next.command, next)
  }

  #close(queue: ActorQueue): void {
    this.#queues.delete(queue.root)
    if (this.#queues.size > 0) return
    this.#quiet?.resolve()
    this.#quiet = undefined
  }

  #step(queue: ActorQueue, command: Command, item?: Item): void {
    const { clock, limits } = this.service
    queue.busy = true
    const proceed = () => {
      queue.busy = false
      this.#advance(queue)
    }
    this.service.submit(command).then(
      applied => {
        item?.resolve(applied)
        proceed()
      },
      (error: PerdureError) => {
        item?.reject(error)
        // A refused timer is tried again after a pause, since no sender repeats it. It was refused because the disk is
        // full, which may change.
        if (item === undefined) clock.after(limits.journalFullRetryMs, proceed)
        else proceed()
      },
    )
  }

  /**
   * Returns whether an activity of the family has yet to end. That includes the activities of actors that the family
   * has started, but not their events and timers, which may come much later.
   */
  #hasPendingWork(family: readonly ActorInstance[]): boolean {
    for (const { record } of family)
      for (const { tasks } of record.invocations)
        for (const task of waitsForOperator(itemsOf(tasks)) ? [] : tasks) {
          // A task that has started an actor is as pending as that actor's work. A parked task, or any other task of a
          // quarantined actor, does not run, and so is not waited for.
          const started = linkedAddress(task)
          const isPending =
            started === undefined
              ? task.state !== 'parked' && record.quarantine === undefined
              : this.#hasPendingWork(this.#family(started))
          if (isPending) return true
        }
    return false
  }

  /** A root and all its descendants, as last committed. */
  #family(root: Address, found: ActorInstance[] = []): ActorInstance[] {
    const instance = this.shard.host.read(root)
    if (instance === undefined) return found
    found.push(instance)
    for (const child of instance.record.children) this.#family(childAddress(root, child.id), found)
    return found
  }
}

/** Whether an invocation has a paused task, and no task that can go on without an operator. */
function waitsForOperator(tasks: readonly Task[]): boolean {
  if (!tasks.some(({ state }) => state === 'paused')) return false
  return tasks.every(({ state }) => ['paused', 'queued', 'done', 'failed'].includes(state))
}

/** Returns the command for the family's first timer that is due by `until`, with its due time as the event time. */
function firstTimer(family: readonly ActorInstance[], until: number): Command | undefined {
  if (!family.some(({ record }) => record.timers.some(({ dueAt }) => dueAt <= until))) return undefined
  const awake = family.filter(({ record }) => record.status === 'active' && record.quarantine === undefined)
  const [first] = dueTimers(awake, until)
  return first && { ...first.command, at: first.timer.dueAt }
}

interface Wait {
  readonly id: string
  readonly ms: number
  readonly command: Command
  /** Whether each commit of the actor restarts the wait. */
  readonly isRenewed: boolean
}

/**
 * Waits in real time, for actors whose time differs from the clock's: retries of activities, and heartbeats and results of
 * external workers. The record holds the due time in the actor's own time, which stands still while it waits, so the
 * difference is used as a duration.
 */
export class RealWaits {
  readonly #clock: Clock
  readonly #submit: (command: Command) => void
  /** Functions that cancel the waits, by id. */
  readonly #waits = new Map<Address, Map<string, () => void>>()

  constructor(clock: Clock, submit: (command: Command) => void) {
    this.#clock = clock
    this.#submit = submit
  }

  /**
   * Called after a record was committed. It begins the actor's new waits, keeps those that go on, and cancels the rest.
   */
  note(instance: ActorInstance): void {
    const { address } = instance.record
    const before = this.#waits.get(address)
    const wanted = waitsOf(instance)
    if (before === undefined && wanted.length === 0) return
    const now = new Map<string, () => void>()
    for (const wait of wanted) {
      const running = wait.isRenewed ? undefined : before?.get(wait.id)
      now.set(wait.id, running ?? this.#begin(address, wait))
      if (running !== undefined) before?.delete(wait.id)
    }
    // What is left in `before` is no longer wanted, or has just been restarted.
    for (const cancel of before?.values() ?? []) cancel()
    if (now.size > 0) this.#waits.set(address, now)
    else this.#waits.delete(address)
  }

  stop(): void {
    for (const waits of this.#waits.values()) for (const cancel of waits.values()) cancel()
    this.#waits.clear()
  }

  #begin(address: Address, { id, ms, command }: Wait): () => void {
    return this.#clock.after(Math.max(0, ms), () => {
      const waits = this.#waits.get(address)
      waits?.delete(id)
      if (waits?.size === 0) this.#waits.delete(address)
      this.#submit(command)
    })
  }
}

/** Whether a task waits for its retry (`waiting`), or for a worker or a completion from outside (`elsewhere`). */
function waitsInRealTime({ state }: Task): boolean {
  return state === 'waiting' || state === 'elsewhere'
}

function waitsOf(instance: ActorInstance): readonly Wait[] {
  const { at, invocations, quarantine } = instance.record
  if (quarantine !== undefined || !hasTask(invocations, waitsInRealTime)) return []
  // These are the commands that would be sent at the tasks' due times: an order to begin the next attempt, or a result
  // with a timeout error.
  return dueRetries(instance, Number.MAX_VALUE).flatMap(command => {
    const id = command.commandId
    if (command.kind === 'operator' && command.order.type === 'attempt') {
      const { task } = taskOf(instance, command.order.token)
      return [
        { id, ms: required(task.dueAt, 'a waiting task has a due time') - at, command, isRenewed: false },
      ]
    }
    if (command.kind !== 'result') return []
    const { invocation, task } = taskOf(instance, command.token)
    return task.state === 'elsewhere' ? waitsElsewhere(command, invocation, task, at) : []
  })
}

/**
 * Returns the waits for an attempt that runs on a worker or is completed from outside: one for its result, and one for
 * its next heartbeat if that is due earlier. Each heartbeat is a commit, which restarts the second wait.
 */
function waitsElsewhere(silent: ResultCommand, invocation: Invocation, task: Task, at: number): Wait[] {
  const { commandId: id } = silent
  const { dueAt, endsAt } = task
  invariant(dueAt !== undefined && endsAt !== undefined, 'an attempt that runs elsewhere has its deadlines')
  // `silent` fails the attempt for a missing heartbeat at `dueAt`, and `slow` for a missing result at `endsAt`.
  const slow: ResultCommand = {
    ...silent,
    outcome: { status: 'error', ...overdue({ ...task, dueAt: endsAt }, invocation) },
  }
  const end: Wait = { id: `${id}.end`, ms: endsAt - at, command: slow, isRenewed: false }
  return dueAt === endsAt ? [end] : [end, { id, ms: dueAt - at, command: silent, isRenewed: true }]
}

function taskOf(instance: ActorInstance, token: InvocationToken): { invocation: Invocation; task: Task } {
  const invocation = itemsOf(instance.record.invocations).find(invocation => invocation.epoch === token.epoch)
  const task = invocation && taskAt(invocation, token.task)
  invariant(invocation !== undefined && task !== undefined, 'a retry that is due has its task')
  return { invocation, task }
}
