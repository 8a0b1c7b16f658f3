/**
 * The index of the commands that wait outside the records of their actors. There are two reasons to wait:
 * - `code`: the shard's owner lacks the actor's code (waiting-for-code.ts).
 * - `room`: the actor has no room for another event (overflow.ts).
 *
 * The journal stores each of these commands, so they move with their shard, and are part of checkpoints, backups and
 * erasures. Memory holds only what is needed to decide when a command may go on.
 *
 * Invariants:
 * - The index includes the commits that are not durable yet, and is read again if they are rolled back.
 * - A command gets its id when its commit is durable, and cannot leave before.
 * - The commit that steps a command removes it from the journal.
 */

import { knownLength, toErrorValue } from '#actors/codec/codec.ts'
import type { PerdureError } from '#actors/errors/errors.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { Command, MessageCommand } from '#actors/model/command.ts'
import type { MissingCode, WaitingCommand } from '#actors/model/commit.ts'
import type { Journal, StoredWaitingCommand } from '#actors/ports/journal.ts'
import { required } from '#actors/util/invariant.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { refusalOfErased } from '../commit/unapplied.ts'
import { commandHash } from '../step/recent-commands.ts'
import { EventQueue, type QueuedEvent } from './event-queue.ts'

const PAGE_COMMANDS = 256

export interface WaitsForCode {
  readonly reason: 'code'
  id?: string
  readonly key: string
  readonly bytes: number
  readonly target: Address
  /** Whether sender and target belong to the same root. */
  readonly isInternal: boolean
  readonly code: MissingCode
  readonly at: number
  readonly position: number
}

type Waiting = WaitsForCode | QueuedEvent

/** The commands that wait for one reason. */
class Waiters<Entry extends Waiting> {
  /** The commands by `keyOf`, so that a repetition is recognized. */
  readonly byKey = new Map<string, Entry>()
  /** The durable commands by their ids, oldest first. */
  readonly byId = new Map<string, Entry>()
  count = 0
  bytes = 0
}

export class WaitingCommands implements Extension {
  code = new Waiters<WaitsForCode>()
  room = new Waiters<QueuedEvent>()
  /** For each root, the commands for its tree that wait for code, oldest first, and how many come from that tree. */
  readonly trees = new Map<Address, { readonly commands: Set<WaitsForCode>; internal: number }>()
  /** For each actor, the events that wait for room. */
  readonly queues = new Map<Address, EventQueue>()
  /** The commands whose commits are not durable yet, oldest first. */
  readonly #withoutId = new Set<Waiting>()
  readonly #journal: Journal
  #lastRead: string | undefined

  constructor(journal: Journal) {
    this.#journal = journal
    this.#load()
  }

  /** Whether a command waits for the root actor or one of its children. */
  hasCommandsFor(root: Address): boolean {
    return this.trees.has(root) || this.queues.has(root)
  }

  /** Stores a command in the open commit. @param reply what its sender is told */
  add(command: Command, heldFor: WaitingCommand['heldFor'], reply: PerdureError, open: OpenCommit): void {
    const waiting = { position: open.position, at: open.now, command, error: toErrorValue(reply), heldFor }
    open.waitingCommands.push(waiting)
    this.#withoutId.add(this.#index(waiting))
  }

  /** Removes a durable command in the open commit. */
  remove(id: string, open: OpenCommit): void {
    this.#forget(
      required(this.code.byId.get(id) ?? this.room.byId.get(id), 'only a waiting command is removed'),
    )
    open.releasedIds.push(id)
  }

  read(id: string): Command {
    return required(this.#journal.waitingCommand(id), 'the journal has each command of the index').command
  }

  /** The durable asks and calls that wait for room in the actor. */
  asksFor(address: Address): Command[] {
    return (this.queues.get(address)?.events ?? []).flatMap(({ id, replyTo }) =>
      id === undefined || replyTo === undefined ? [] : this.read(id),
    )
  }

  /** Forgets the commands of the actors that the commit removes. The senders of queued asks and calls get an error. */
  beforeCommit(open: OpenCommit): void {
    for (const root of open.removals?.roots ?? []) {
      const events = this.queues.get(root)?.events ?? []
      const notDurable = events.length === 0 ? [] : open.waitingCommands.map(({ command }) => command)
      for (const command of [...this.asksFor(root), ...notDurable.filter(({ target }) => target === root)]) {
        const refusal = refusalOfErased(command)
        if (refusal !== undefined) open.send(refusal)
      }
      for (const entry of [...events, ...(this.trees.get(root)?.commands ?? [])]) this.#forget(entry)
    }
  }

  /** The journal has given the new commands their ids, in the order in which they were added. */
  committed(_: unknown, { waitingCommands }: OpenCommit): void {
    if (waitingCommands.length === 0) return
    const entries = this.#withoutId.values()
    for (const { id } of this.#readNew())
      this.#name(required(entries.next().value, 'the index has each command of a commit'), id)
  }

  rolledBack(): void {
    this.#load()
  }

  #load(): void {
    this.code = new Waiters()
    this.room = new Waiters()
    for (const index of [this.trees, this.queues, this.#withoutId]) index.clear()
    this.#lastRead = undefined
    for (const stored of this.#readNew()) this.#name(this.#index(stored), stored.id)
  }

  /** Yields the commands that were stored since the last call. */
  *#readNew(): Generator<StoredWaitingCommand> {
    for (;;) {
      const page = this.#journal.waitingCommands(this.#lastRead, PAGE_COMMANDS)
      this.#lastRead = page.at(-1)?.id ?? this.#lastRead
      yield* page
      if (page.length < PAGE_COMMANDS) return
    }
  }

  #index({ command, heldFor, at, position }: WaitingCommand): Waiting {
    const { target } = command
    const common = { key: keyOf(command), bytes: knownLength(command) }
    let entry: Waiting
    if ('rank' in heldFor) {
      const { event, ask } = command as MessageCommand
      const queue = this.queues.getOrInsertComputed(target, () => new EventQueue(target))
      entry = { reason: 'room', queue, type: event.type, replyTo: ask?.replyTo, ...heldFor, ...common }
      queue.add(entry)
    } else {
      const tree = this.trees.getOrInsert(rootOf(target), { commands: new Set(), internal: 0 })
      entry = {
        reason: 'code',
        target,
        isInternal: isInternal(command),
        code: heldFor,
        at,
        position,
        ...common,
      }
      tree.commands.add(entry)
      if (entry.isInternal) tree.internal++
    }
    const waiters: Waiters<Waiting> = this[entry.reason]
    waiters.byKey.set(entry.key, entry)
    waiters.count++
    waiters.bytes += entry.bytes
    return entry
  }

  #name(entry: Waiting, id: string): void {
    const waiters: Waiters<Waiting> = this[entry.reason]
    entry.id = id
    waiters.byId.set(id, entry)
    this.#withoutId.delete(entry)
  }

  #forget(entry: Waiting): void {
    if (entry.reason === 'room') {
      entry.queue.remove(entry)
      if (entry.queue.events.length === 0) this.queues.delete(entry.queue.address)
    } else {
      const tree = required(this.trees.get(rootOf(entry.target)), 'a command that waits for code has a tree')
      tree.commands.delete(entry)
      if (entry.isInternal) tree.internal--
      if (tree.commands.size === 0) this.trees.delete(rootOf(entry.target))
    }
    const waiters = this[entry.reason]
    if (entry.id === undefined) this.#withoutId.delete(entry)
    else waiters.byId.delete(entry.id)
    waiters.byKey.delete(entry.key)
    waiters.count--
    waiters.bytes -= entry.bytes
  }
}

/** Identifies a command, so that a duplicate of a waiting command is recognized. */
export function keyOf(command: Command): string {
  // When a failed caller is retried, it repeats its call under the same id, but waits under a token with a new epoch.
  // The repeated call needs its own answer, so it is no duplicate.
  const epoch = command.kind === 'message' ? command.ask?.replyTo.epoch : undefined
  return `${command.target} ${command.sender} ${command.commandId} ${commandHash(command)} ${epoch}`
}

export function isInternal({ sender, target }: Command): boolean {
  return sender !== undefined && rootOf(sender) === rootOf(target)
}
