/**
 * A runtime in event time: each command brings the time at which it happened, and every actor has its own time. An actor's next
 * event waits until the actor, its children, and actors they asked or started have nothing left to do for the last one; a timer that is due at or
 * before the next event fires first. So the result depends only on the input, not on how fast it is read or how often the process is
 * killed.
 *
 * The order of each actor's commands is kept in memory only: after a crash the sender repeats what was not acknowledged.
 */

import type { AnyActorLogic, EventFromLogic } from 'xstate'
import { type Address, addressOf, childAddress, rootOf } from '../../actors/address.js'
import type { Command } from '../../actors/command.js'
import { behaviour } from '../../actors/definition.js'
import { InvalidEventError, type PerdureError } from '../../actors/errors.js'
import type { AppliedCommand } from '../../actors/inbox.js'
import type { Limits } from '../../actors/limits.js'
import type { ActorDefinition, AnyDefinition } from '../../machines/index.js'
import { callOptions } from '../client/call-options.js'
import { mapMaybePromise } from '../client/map-maybe-promise.js'
import { messageCommand, receipt } from '../client/sending.js'
import type { EventTimeRuntime, Receipt } from '../client/types.js'
import { dueTimers } from '../engine/inbox/due-actors.js'
import { Queue } from '../engine/inbox/queue.js'
import { RealWaits } from '../engine/inbox/real-waits.js'
import type { ActorInstance } from '../engine/step/actor-instance.js'
import { linkedOf } from '../engine/step/linked-actors.js'
import type { EmbeddedOptions } from './embedded-runtime.js'
import { EmbeddedRuntime } from './embedded-runtime.js'

interface Item {
  readonly command: Command & { readonly at: number }
  resolve(applied: AppliedCommand): void
  reject(error: PerdureError): void
}

/** A root actor with commands that are waiting or in progress. */
interface ActorQueue {
  readonly root: Address
  readonly items: Queue<Item>
  next: Item | undefined
  busy: boolean
  settled: Waiting[]
}

/** Somebody who waits for a condition that may never hold. */
interface Waiting {
  resolve(): void
  reject(error: Error): void
}

/**
 * Ages are in the events' time, in which weeks may pass between two commands that are in flight together: both may be sent again
 * after a crash, and the earlier one must be known still.
 */
export const eventTimeLimits: Partial<Limits> = { recentCommandAgeMsMax: Number.MAX_SAFE_INTEGER }

export class EventTimeEmbedded extends EmbeddedRuntime implements EventTimeRuntime {
  readonly #queues = new Map<Address, ActorQueue>()
  readonly #waits: RealWaits
  #pendingRoots: ReadonlySet<Address> = new Set()
  #finishing = false
  #quiet: Waiting | undefined
  /** Why nothing will be applied any more. */
  #ended: PerdureError | undefined

  constructor(options: Omit<EmbeddedOptions, 'time' | 'onCommitted'>) {
    const limits = { ...options.limits, ...eventTimeLimits }
    const begun: { runtime?: EventTimeEmbedded } = {}
    const onCommitted = (instances: Iterable<ActorInstance>) => {
      if (begun.runtime !== undefined) begun.runtime.#committed(instances)
    }
    super({ ...options, limits, time: 'event', onCommitted })
    begun.runtime = this
    this.#waits = new RealWaits(options.clock, command => this.shard.host.submit(command))
    this.#pendingRoots = this.#rootsPending()
    this.service.onEnd(error => this.#end(error))
  }

  async replay<L extends AnyActorLogic, S>(
    definition: ActorDefinition<L, S>,
    key: string,
    event: EventFromLogic<L>,
    options: { readonly at: number; readonly id?: string },
  ): Promise<Receipt & { handled: boolean }> {
    const { service } = this
    const address = addressOf(definition.type, key)
    callOptions.replay.assertForCall(options, address, service.logger)
    const { at, id } = options
    if (!Number.isSafeInteger(at) || at < 0)
      throw new InvalidEventError(address, "milliseconds since 1970 as 'at'", String(at))
    const to = { address, behaviour: definition[behaviour], service }
    const message = messageCommand(to, event, { id })
    const applied = await mapMaybePromise(message, given => this.#queued({ ...given, at }))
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
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) throw this.#ended
      const queue = this.#queueOf(addressOf(type, key))
      queue.settled.push({ resolve, reject })
      this.#advance(queue)
    })
  }

  async finish(): Promise<void> {
    this.#finishing = true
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

  override async stop(): Promise<void> {
    this.#waits.stop()
    await super.stop()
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
      queue = { root, items: new Queue(), next: undefined, busy: false, settled: [] }
      this.#queues.set(root, queue)
    }
    return queue
  }

  /** Roots that a pending command is on its way to, or that wait for one they have sent. */
  #rootsPending(): ReadonlySet<Address> {
    const { pending } = this.shard.host.waiting
    return new Set(pending.flatMap(one => [one.target, one.sender ?? one.target]).map(rootOf))
  }

  #committed(instances: Iterable<ActorInstance>): void {
    // Actors whose sent commands were pending until now may continue too.
    const roots = new Set(this.#pendingRoots)
    this.#pendingRoots = this.#rootsPending()
    for (const instance of instances) {
      const { address, link } = instance.record
      roots.add(rootOf(address))
      if (link !== undefined) roots.add(rootOf(link.actor))
      this.#waits.note(instance)
    }
    for (const root of roots) {
      const queue = this.#queues.get(root)
      if (queue !== undefined) this.#advance(queue)
    }
  }

  /** Rejects everybody who waits. */
  #end(error: PerdureError): void {
    this.#ended = error
    this.#waits.stop()
    for (const { next, items, settled } of this.#queues.values())
      for (const one of [...(next === undefined ? [] : [next]), ...items.toArray(), ...settled])
        one.reject(error)
    this.#queues.clear()
    this.#quiet?.reject(error)
  }

  #advance(queue: ActorQueue): void {
    if (this.#ended !== undefined) return
    if (queue.busy || this.#pendingRoots.has(queue.root)) return
    const family = this.#family(queue.root)
    if (this.#owesWork(family)) return
    for (const settled of queue.settled.splice(0)) settled.resolve()
    queue.next ??= queue.items.shift()
    const until = queue.next?.command.at ?? (this.#finishing ? Number.MAX_VALUE : Number.NEGATIVE_INFINITY)
    const timer = firstTimer(family, until)
    if (timer !== undefined) return this.#step(queue, timer)
    const { next } = queue
    if (next === undefined) return this.#close(queue)
    queue.next = undefined
    this.#step(queue, next.command, next)
  }

  #close(queue: ActorQueue): void {
    if (queue.settled.length > 0) return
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
        // Nobody else repeats a timer. It was refused for want of space, which may change.
        if (item === undefined) clock.after(limits.journalFullRetryMs, proceed)
        else proceed()
      },
    )
  }

  /** Also looks at actors that were started: their own events and timers do not count, as these may come much later. */
  #owesWork(family: readonly ActorInstance[]): boolean {
    if (family.some(owes)) return true
    const started = family.flatMap(({ record }) => linkedOf(record.invocations))
    return started.some(address => this.#owesWork(this.#family(address)))
  }

  /** A root and all its descendants, as last committed. */
  #family(root: Address): ActorInstance[] {
    const found: ActorInstance[] = []
    const visit = (address: Address) => {
      const instance = this.shard.host.read(address)
      if (instance === undefined) return
      found.push(instance)
      for (const child of instance.record.children) visit(childAddress(address, child.id))
    }
    visit(root)
    return found
  }
}

function owes({ record }: ActorInstance): boolean {
  return (
    record.quarantine === undefined &&
    record.invocations.some(one => one.tasks.some(task => task.state !== 'parked' && task.state !== 'linked'))
  )
}

function firstTimer(family: readonly ActorInstance[], until: number): Command | undefined {
  const awake = family.filter(({ record }) => record.status === 'active' && record.quarantine === undefined)
  const [first] = dueTimers(awake, until)
  return first && { ...first.command, at: first.timer.dueAt }
}
