/**
 * Commands that wait during a deploy, because the shard's owner lacks the code of their actor. Each is stored once, like a dead
 * letter but with `heldFor`, so it moves with the shard and is part of checkpoints, backups and erasures. This class is the index of
 * them, and the inbox that delivers them again: when a host with the code starts, or when they have waited too long.
 *
 * Invariants:
 * - The commands for a root actor and its children are stepped in the order in which they came.
 * - The commit that steps a held command removes its letter.
 * - While commands are being released, nothing else is taken from the inbox.
 * - The index includes the batches that are not durable yet, and is read again if they are rolled back.
 */

import { encodedLength, toErrorValue } from '../../../actors/codec/codec.js'
import {
  CommandHeldError,
  OverloadedError,
  type PerdureError,
  UnavailableError,
} from '../../../actors/errors/errors.js'
import { type Address, rootOf, typeOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { Commit, DeadLetter, MissingCode } from '../../../actors/model/commit.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import type { CommandOutcome, Delivery, Inbox } from '../../../actors/ports/inbox.js'
import type { StoredDeadLetter } from '../../../actors/ports/journal.js'
import { BoundedMap } from '../../../actors/util/bounded-map.js'
import { Queue } from '../../util/queue.js'
import type { ShardOptions } from '../ports/shard-options.js'
import { mayReopen } from '../step/create-actor.js'
import { commandHash } from '../step/recent-commands.js'
import { isDeadLetterCommand } from './dead-letters.js'
import { isInRecord, refusedBy } from './outcomes.js'

interface Held {
  /** Of its letter, once that is durable. */
  id?: string
  readonly target: Address
  readonly commandId: string
  /** Recognizes a repetition of a command from outside. */
  readonly key: string | undefined
  /** Whether it was sent within the root's own tree of actors. */
  readonly isInternal: boolean
  readonly code: MissingCode
  readonly at: number
  readonly position: number
  readonly bytes: number
}

/** The commands that wait for one type or version. */
export interface HeldSummary extends MissingCode {
  readonly commands: number
  /** When the oldest stops waiting, in ms since 1970. */
  readonly until: number
}

/** The target of a command, as the batch sees it. */
export interface Target {
  readonly record: ActorRecord | undefined
  /** Whether it is known to have its code. */
  readonly isLoaded: boolean
}

/** What a batch does with a command instead of stepping it. */
export type Hold =
  | { readonly kind: 'held'; readonly letter?: DeadLetter; readonly outcome: CommandOutcome }
  | { readonly kind: 'refused'; readonly error: PerdureError }

const RELEASE_COMMANDS_MAX = 256
const RELEASE_BYTES_MAX = 4 * 1024 * 1024
const OUTCOMES_MAX = 10_000

export class HeldForCode implements Inbox {
  readonly #options: ShardOptions
  /** By root, oldest first. */
  readonly #queues = new Map<Address, Set<Held>>()
  readonly #internalCounts = new Map<Address, number>()
  readonly #byKey = new Map<string, Held>()
  /** The letters that the journal has, oldest first. */
  readonly #stored = new Map<string, Held>()
  readonly #uncommitted = new Queue<Held>()
  #size = 0
  #bytes = 0
  #lastRead: string | undefined
  /** Roots whose oldest command may be released. */
  readonly #candidates = new Set<Address>()
  /** Ids of the letters that were released and are not removed yet. A rollback replaces the set. */
  #released = new Set<string>()
  readonly #ready = new Queue<Delivery>()
  /** For senders that repeat a released command. Its actor may have forgotten the id by then, after all the others. */
  #outcomes: BoundedMap<string, CommandOutcome> | undefined
  readonly #hasActorsWithoutCode: boolean
  #cancelTimer = () => {}
  #wake = () => {}
  #isOver = false

  constructor(options: ShardOptions) {
    const { journal, bindings, deploy } = options
    this.#options = options
    this.#hasActorsWithoutCode =
      deploy !== undefined &&
      journal
        .counts()
        .some(
          ({ type, version, status }) =>
            status === 'active' &&
            (!bindings.hasVersion(type, version) ||
              bindings.stateOf(type, version)?.missingActors !== undefined),
        )
    this.load()
  }

  /** Reads the index from the journal: at the start, and after a rollback. */
  load(): void {
    for (const held of [...this.#queues.values()].flatMap(queue => [...queue])) this.#remove(held)
    this.#stored.clear()
    this.#uncommitted.replace([])
    this.#ready.replace([])
    this.#released = new Set()
    this.#lastRead = undefined
    for (const letter of this.#newLetters()) this.#store(this.#add(letter), letter.id)
    this.#release()
  }

  /** The number of the journal's letters that are held commands. */
  get count(): number {
    return this.#stored.size
  }

  isHeld(letterId: string): boolean {
    return this.#stored.has(letterId)
  }

  hasCommandsFor(root: Address): boolean {
    return this.#queues.has(root)
  }

  summary(): readonly HeldSummary[] {
    const byCode = new Map<string, HeldSummary>()
    for (const { code, at } of this.#stored.values()) {
      const { commands = 0, until = at + this.#options.limits.deployWaitMsMax } =
        byCode.get(nameOf(code)) ?? {}
      byCode.set(nameOf(code), { ...code, commands: commands + 1, until })
    }
    return [...byCode.values()]
  }

  /** The error for a request that cannot be served until the actor's code arrives. */
  waitError(address: Address): PerdureError | undefined {
    if (!this.isActive) return undefined
    const [oldest] = this.#queues.get(rootOf(address)) ?? []
    const code = oldest?.code ?? this.#missingCode({ target: address }, this.#durable(address))
    if (code === undefined || (oldest === undefined && !this.#isExpected(code))) return undefined
    // Without an `actorId`, clients repeat the request as for a shard that has no owner.
    return new UnavailableError(
      `${address} waits for a member that has ${nameOf(code)}: try again after the deploy`,
    )
  }

  /** False outside of deploys, so that commands need not be examined. */
  get isActive(): boolean {
    return (
      this.#size > 0 ||
      this.#hasActorsWithoutCode ||
      this.#outcomes !== undefined ||
      this.#options.deploy?.isUnderWay === true
    )
  }

  /** Undefined if the command is to be stepped. */
  hold(
    command: Command,
    delivery: Delivery | undefined,
    target: () => Target,
    { position, at }: Pick<DeadLetter, 'position' | 'at'>,
  ): Hold | undefined {
    if (!mayWait(command, delivery)) return undefined
    const key = this.#size > 0 || this.#outcomes !== undefined ? keyOf(command) : undefined
    const outcome = key === undefined ? undefined : this.#repeatedOutcome(key)
    if (outcome !== undefined) return { kind: 'held', outcome }
    const missing = this.#missingCode(command, target())
    const isAwaited = delivery !== undefined && delivery.wantsNoReply !== true
    // The code of an existing actor has run before, so it may come back although no member has it now.
    const mayCome =
      missing !== undefined && (this.#isExpected(missing) || (!isAwaited && target().record !== undefined))
    const code = (mayCome ? missing : undefined) ?? this.#codeAhead(command)
    if (code === undefined) return undefined
    const { deployCommandsMax, deployBytesMax } = this.#options.limits
    if (this.#size >= deployCommandsMax || this.#bytes >= deployBytesMax) {
      const [unit, max] =
        this.#size >= deployCommandsMax ? ['', deployCommandsMax] : [' (bytes)', deployBytesMax]
      const queue = `the queue of commands that wait for a member with ${nameOf(code)}${unit}`
      return { kind: 'refused', error: new OverloadedError(queue, max, command.target) }
    }
    const { attempts: _, ...original } = command
    const error = new CommandHeldError(
      command.target,
      nameOf(code),
      position,
      !this.hasCommandsFor(rootOf(command.target)),
    )
    const letter = { position, at, command: original, error: toErrorValue(error), heldFor: code }
    this.#uncommitted.push(this.#add(letter))
    return { kind: 'held', letter, outcome: { ok: false, error } }
  }

  /** Called when a released command is stepped. False if it is a second copy, or was erased meanwhile. */
  take(letterId: string): boolean {
    const held = this.#stored.get(letterId)
    return held !== undefined && this.#released.has(letterId) && this.#remove(held)
  }

  committed({ deadLetters, settledLetters, removals }: Commit): void {
    if (this.#stored.size === 0 && this.#uncommitted.size === 0) return
    const added = deadLetters.filter(({ heldFor }) => heldFor !== undefined).length
    const letters = added === 0 ? [] : [...this.#newLetters()]
    for (let index = 0, next = 0; index < added; index++) {
      const held = this.#uncommitted.shift()!
      const letter = letters[next]
      // The same commit may have erased its actor.
      if (letter?.command.target !== held.target || letter.command.commandId !== held.commandId)
        this.#remove(held)
      else this.#store(held, letters[next++]!.id)
    }
    const erased = removals?.isErasure
      ? [...this.#stored.values()].filter(({ target }) => removals.roots.includes(rootOf(target)))
      : []
    for (const { id } of [...settledLetters, ...erased]) this.#forget(id!)
    this.#release()
  }

  shift(): Delivery | undefined {
    return this.#released.size > 0 ? this.#ready.shift() : this.#options.inbox.shift()
  }

  get size(): number {
    return this.#released.size > 0 ? this.#ready.size : this.#options.inbox.size
  }

  onArrival(listener: () => void): void {
    this.#wake = listener
    this.#options.inbox.onArrival(listener)
  }

  stop(): void {
    this.#isOver = true
    this.#cancelTimer()
    this.#released = new Set()
  }

  #repeatedOutcome(key: string): CommandOutcome | undefined {
    const held = this.#byKey.get(key)
    if (held === undefined) return this.#outcomes?.get(key)
    const [oldest] = this.#queues.get(rootOf(held.target))!
    return {
      ok: false,
      error: new CommandHeldError(held.target, nameOf(held.code), held.position, held === oldest),
    }
  }

  /** The code that this host would need for the command, and lacks. */
  #missingCode(
    command: Command | Pick<Command, 'target'>,
    { record, isLoaded }: Target,
  ): MissingCode | undefined {
    const { bindings, deploy } = this.#options
    const type = typeOf(command.target)
    if (record?.status === 'active')
      return isLoaded || bindings.hasCode(record) ? undefined : { type, version: record.version }
    if (!bindings.has(type)) return record === undefined ? { type } : undefined
    if (!('kind' in command)) return undefined
    if (command.kind === 'operator' && command.order.type === 'spawn')
      return bindings.hasVersion(type, command.order.version)
        ? undefined
        : { type, version: command.order.version }
    const version = command.callerVersion
    if (version === undefined || bindings.hasVersion(type, version) || !deploy?.isNewer(type, version))
      return undefined
    return record === undefined || mayReopen(record, { bindings, format: Number.POSITIVE_INFINITY })
      ? { type, version }
      : undefined
  }

  /** A version that is registered lacks only an activity, which a member has added. */
  #isExpected({ type, version }: MissingCode): boolean {
    const { bindings, deploy } = this.#options
    return (
      deploy?.isAnnounced(type, version) === true ||
      (version !== undefined && bindings.hasVersion(type, version))
    )
  }

  #durable(address: Address): Target {
    try {
      return { record: this.#options.journal.read(address)?.record, isLoaded: false }
    } catch {
      // The record is damaged, which the step will report.
      return { record: undefined, isLoaded: false }
    }
  }

  /** What the earlier commands wait for that this one must not overtake. Within a tree of actors, those from outside do not count. */
  #codeAhead(command: Command): MissingCode | undefined {
    const root = rootOf(command.target)
    if (isInternal(command) && !this.#internalCounts.has(root)) return undefined
    const [oldest] = this.#queues.get(root) ?? []
    return oldest?.code
  }

  #add({ command, heldFor, at, position }: DeadLetter): Held {
    const { target, commandId } = command
    const root = rootOf(target)
    const bytes = encodedLength(command)
    const held = {
      target,
      commandId,
      key: keyOf(command),
      isInternal: isInternal(command),
      code: heldFor!,
      at,
      position,
      bytes,
    }
    this.#queues.set(root, (this.#queues.get(root) ?? new Set<Held>()).add(held))
    if (held.isInternal) this.#internalCounts.set(root, (this.#internalCounts.get(root) ?? 0) + 1)
    if (held.key !== undefined) this.#byKey.set(held.key, held)
    this.#size++
    this.#bytes += bytes
    return held
  }

  /** False if it was removed before. */
  #remove(held: Held): boolean {
    const root = rootOf(held.target)
    const queue = this.#queues.get(root)
    if (queue?.delete(held) !== true) return false
    if (queue.size === 0) this.#queues.delete(root)
    const internal = (this.#internalCounts.get(root) ?? 0) - (held.isInternal ? 1 : 0)
    if (internal > 0) this.#internalCounts.set(root, internal)
    else this.#internalCounts.delete(root)
    if (held.key !== undefined) this.#byKey.delete(held.key)
    this.#size--
    this.#bytes -= held.bytes
    return true
  }

  #store(held: Held, id: string): void {
    held.id = id
    this.#stored.set(id, held)
    this.#candidates.add(rootOf(held.target))
  }

  #forget(id: string): void {
    const held = this.#stored.get(id)
    if (held === undefined) return
    this.#remove(held)
    this.#stored.delete(id)
    this.#released.delete(id)
    this.#candidates.add(rootOf(held.target))
  }

  *#newLetters(): Generator<StoredDeadLetter> {
    for (;;) {
      const page = this.#options.journal.deadLetters(this.#lastRead, RELEASE_COMMANDS_MAX, 'rare')
      this.#lastRead = page.at(-1)?.id ?? this.#lastRead
      yield* page.filter(({ heldFor }) => heldFor !== undefined)
      if (page.length < RELEASE_COMMANDS_MAX) return
    }
  }

  /** Delivers the next commands that can be stepped, once those before are committed. */
  #release(): void {
    if (this.#released.size > 0 || this.#isOver) return
    this.#ready.replace([])
    const letters = this.#releasable()
    if (letters.length === 0) return this.#awaitExpiry()
    const released = new Set(letters.map(({ id }) => id))
    this.#released = released
    this.#outcomes ??= new BoundedMap(OUTCOMES_MAX)
    // The host that held them could not validate them.
    const refusals = letters.map(async ({ command }) =>
      command.sender === undefined ? this.#options.deploy?.validate(command) : undefined,
    )
    void Promise.allSettled(refusals).then(verdicts => {
      if (this.#released !== released) return
      for (const [index, letter] of letters.entries()) {
        const verdict = verdicts[index]!
        const refusal =
          verdict.status === 'fulfilled'
            ? verdict.value
            : refusedBy(verdict.reason, letter.command.target).error
        this.#ready.push(this.#deliveryOf(letter, refusal))
      }
      this.#wake()
    })
  }

  #releasable(): StoredDeadLetter[] {
    const { journal, clock, limits } = this.#options
    const expiredUntil = clock.now() - limits.deployWaitMsMax
    const letters: StoredDeadLetter[] = []
    let bytes = 0
    for (const root of this.#candidates) {
      for (const held of this.#queues.get(root) ?? []) {
        if (letters.length >= RELEASE_COMMANDS_MAX || bytes >= RELEASE_BYTES_MAX) return letters
        if (held.id === undefined) break
        const letter = journal.deadLetter(held.id)
        if (letter === undefined) {
          this.#forget(held.id)
          continue
        }
        if (
          held.at > expiredUntil &&
          this.#missingCode(letter.command, this.#durable(held.target)) !== undefined
        )
          break
        letters.push(letter)
        bytes += held.bytes
      }
      this.#candidates.delete(root)
    }
    return letters
  }

  #deliveryOf({ id, command }: StoredDeadLetter, refusal: PerdureError | undefined): Delivery {
    const key = keyOf(command)
    return {
      command: { ...command, heldAs: id },
      bytes: this.#stored.get(id)?.bytes ?? 0,
      wantsNoReply: true,
      ...(refusal && { refusal }),
      settle: outcome => {
        // If the letter is still there, the commit has failed.
        if (key === undefined || this.#stored.has(id)) return
        this.#outcomes?.keep(
          key,
          outcome.ok && 'applied' in outcome
            ? { ok: true, applied: { ...outcome.applied, duplicate: true } }
            : outcome,
        )
      },
    }
  }

  /** Wakes up when the oldest command has waited too long. Without any, outcomes are kept while their senders may repeat them. */
  #awaitExpiry(): void {
    const { clock, limits } = this.#options
    this.#cancelTimer()
    if (this.#stored.size === 0 && this.#outcomes === undefined) return
    const [oldest] = this.#stored.values()
    const waitMs =
      oldest === undefined ? limits.askTimeoutMs : oldest.at + limits.deployWaitMsMax - clock.now()
    this.#cancelTimer = (clock.inBackground ?? clock.after).call(clock, Math.max(1, waitMs), () => {
      if (oldest === undefined) this.#outcomes = undefined
      if (this.#stored.size === 0) return
      for (const { target, at } of this.#stored.values()) {
        if (at + limits.deployWaitMsMax > clock.now()) break
        this.#candidates.add(rootOf(target))
      }
      this.#release()
    })
  }
}

/** Not what the engine derives from records, operations that were requested of this owner, and what is wrong with any code. */
function mayWait(command: Command, delivery: Delivery | undefined): boolean {
  if (command.heldAs !== undefined || isInRecord(command) || isDeadLetterCommand(command)) return false
  if (delivery === undefined) return true
  const isUnreadable = command.kind === 'message' && command.event.type.startsWith('$')
  return delivery.place !== undefined && !isUnreadable && delivery.refusal?.details?.blob === undefined
}

function keyOf(command: Command): string | undefined {
  return command.sender === undefined
    ? `${command.target} ${command.commandId} ${commandHash(command)}`
    : undefined
}

function isInternal({ sender, target }: Command): boolean {
  return sender !== undefined && rootOf(sender) === rootOf(target)
}

function nameOf({ type, version }: MissingCode): string {
  return version === undefined ? `the type '${type}'` : `${type}@${version}`
}

/** The command as it is stepped and recorded. */
export function withoutDeployFields(command: Command): Command {
  if (command.heldAs === undefined && command.callerVersion === undefined) return command
  const { heldAs: _, callerVersion: __, ...rest } = command
  return rest
}
