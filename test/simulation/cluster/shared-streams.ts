/**
 * The streams of a simulated cluster, which survive every member: the log of commits and claims, messages between
 * shards, and commands from clients.
 *
 * Invariants: a commit is appended atomically with all that it sends; it must follow the last log message of its shard,
 * or is refused; a second publish under the same message id is not stored.
 */
import { normalize } from '#actors/codec/codec.ts'
import type { PerdureError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { CommandOutcome } from '#actors/ports/inbox.ts'
import type { Journal, LogPosition } from '#actors/ports/journal.ts'
import { shardOf } from '#cluster/connection/names.ts'

export interface Stored {
  readonly sequence: number
  readonly shard: number
}

/** A commit, or the claim of a new owner. */
export interface Logged extends Stored {
  readonly epoch: number
  readonly member: string
  readonly incarnation: number
  /** Absent for a claim. */
  readonly bytes?: Buffer
}

/** All commands that one commit sends to one shard. `shard` is the recipient. */
export interface Sent extends Stored {
  readonly commands: readonly Command[]
}

/** A command from outside. */
export interface ClientMessage extends Stored {
  readonly command: Command
  /** The validation error, if the command is invalid. */
  readonly refusal?: PerdureError
  /** Absent if the sender wants no reply. */
  readonly reply?: (answer: CommandOutcome) => void
  /** Shows the checks the outcome of a command whose sender wants no reply. */
  readonly unwanted?: (answer: CommandOutcome) => void
}

export interface Writing {
  readonly shard: number
  readonly epoch: number
  readonly member: string
  /** The message it must follow on its shard's subject. */
  readonly follows: number | undefined
  /** Absent for a claim. */
  readonly commit?: { readonly made: Commit; readonly bytes: Buffer }
}

export const LOG = 'SIMULATED_JOURNAL'

/** A stand-in for the hash that identifies a message. */
export function hashOf({ sequence, shard }: Stored): string {
  return `hash ${shard}.${sequence}`
}

export function positionOf(logged: Logged): LogPosition {
  return { incarnation: logged.incarnation, sequence: logged.sequence, hash: hashOf(logged) }
}

export class SharedStreams {
  readonly #shards: number
  #logged: Logged[] = []
  #sends: Sent[] = []
  /** All messages between shards, also those of a lost log. */
  readonly sent: Sent[] = []
  readonly #commands: ClientMessage[] = []
  readonly #published = new Set<string>()
  readonly #listeners = new Set<() => void>()
  readonly #onCommit: (shard: number, commit: Commit) => void
  #sequence = 0
  incarnation = 1
  /** Whether the newest commit of the log has no entries. */
  endsWithoutEntries = false

  /** @param onCommit called for each commit when it is appended to the log. */
  constructor(shards: number, onCommit: (shard: number, commit: Commit) => void) {
    this.#shards = shards
    this.#onCommit = onCommit
  }

  /** A conditional append. If `follows` is not the shard's last message, returns that message as `lostTo`. */
  append({ shard, epoch, member, follows, commit }: Writing): LogPosition | { readonly lostTo: Logged } {
    const last = this.last(shard)
    if (last !== undefined && last.sequence !== follows) return { lostTo: last }
    const bytes = commit === undefined ? {} : { bytes: Buffer.from(commit.bytes) }
    const logged = {
      sequence: ++this.#sequence,
      shard,
      epoch,
      member,
      incarnation: this.incarnation,
      ...bytes,
    }
    this.#logged.push(logged)
    if (commit !== undefined) {
      this.endsWithoutEntries = commit.made.entries.length === 0
      this.#onCommit(shard, commit.made)
      this.#sendAll(commit.made.sent ?? [])
    }
    this.#tell()
    return positionOf(logged)
  }

  #sendAll(commands: readonly Command[]): void {
    for (const [shard, together] of grouped(commands, this.#shards)) {
      const sent = { sequence: ++this.#sequence, shard, commands: normalize(together) }
      this.#sends.push(sent)
      this.sent.push(sent)
    }
  }

  /** Whether the journal has all the shard's commits, and has taken all that other shards sent to it. */
  isAllIn(shard: number, journal: Journal): boolean {
    const commit = this.#logged.findLast(one => one.shard === shard && one.bytes !== undefined)
    const { sequence = 0, index } = journal.taken().find(one => one.inbox === 'sends') ?? {}
    const isRead = index === undefined && this.sentTo(shard, sequence) === undefined
    return isRead && commit?.sequence === journal.logPosition?.sequence
  }

  /** Replaces the log, which also carries the messages between shards, with an empty one. The commands of clients remain. */
  loseLog(): void {
    this.incarnation++
    this.#sequence = 0
    this.#logged = []
    this.#sends = []
  }

  /** Sends a command outside any commit. */
  send(command: Command): void {
    this.#sendAll([command])
    this.#tell()
  }

  publish(messageId: string, published: Omit<ClientMessage, 'sequence' | 'shard'>): void {
    if (this.#published.has(messageId)) return
    this.#published.add(messageId)
    const shard = shardOf(published.command.target, this.#shards)
    this.#commands.push({
      ...published,
      command: normalize(published.command),
      sequence: this.#commands.length + 1,
      shard,
    })
    this.#tell()
  }

  /** Calls the listener whenever a stream grows. Returns a function that unsubscribes. */
  onGrowth(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #tell(): void {
    for (const listener of this.#listeners) listener()
  }

  last(shard: number): Logged | undefined {
    return this.#logged.findLast(one => one.shard === shard)
  }

  logged(shard: number, after: number): Logged | undefined {
    return next(this.#logged, shard, after)
  }

  sentTo(shard: number, after: number): Sent | undefined {
    return next(this.#sends, shard, after)
  }

  toldTo(shard: number, after: number): ClientMessage | undefined {
    return next(this.#commands, shard, after)
  }
}

function next<Message extends Stored>(
  messages: readonly Message[],
  shard: number,
  after: number,
): Message | undefined {
  return messages.find(one => one.shard === shard && one.sequence > after)
}

function grouped(commands: readonly Command[], shards: number): Map<number, Command[]> {
  const groups = new Map<number, Command[]>()
  for (const command of commands) {
    const shard = shardOf(command.target, shards)
    groups.set(shard, [...(groups.get(shard) ?? []), command])
  }
  return groups
}
