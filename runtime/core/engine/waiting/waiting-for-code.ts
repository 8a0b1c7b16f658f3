/**
 * Lets commands wait whose actor needs code that the shard's owner lacks, as during a rolling deploy.
 *
 * In a cluster, each such command is stored once, as a waiting command (waiting-commands.ts). This class is the
 * inbox that releases those commands, which means that it delivers them again: when the shard starts on a host that has
 * the code, or when they have waited for `deployWaitMsMax`.
 *
 * An embedded runtime stores no such commands. It keeps only the pending commands that it finds at its start, and they
 * stay in the list of pending commands.
 *
 * Invariants:
 * - The commands for a root actor and its children are stepped in the order in which they came.
 * - While commands are being released, nothing else is taken from the inbox.
 */

import {
  CommandHeldError,
  OverloadedError,
  type PerdureError,
  UnavailableError,
} from '#actors/errors/errors.ts'
import { type Address, rootOf, typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit, InboxPosition, MissingCode } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { type CommandOutcome, type Delivery, type Inbox, isAcknowledged } from '#actors/ports/inbox.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { Queue } from '../../util/queue.ts'
import { withoutDeployFields } from '../commit/command-fields.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { isInRecord, refuse, refusedBy } from '../commit/unapplied.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { isDeadLetterCommand } from '../step/apply-operation.ts'
import { isReplyAwaited } from '../step/command-origin.ts'
import { mayReopen } from '../step/create-actor.ts'
import { isInternal, keyOf, type WaitingCommands, type WaitsForCode } from './waiting-commands.ts'

/** The commands that wait for one type or version. */
export interface WaitSummary extends MissingCode {
  readonly commands: number
  /** The time at which the oldest of these commands expires, in ms since 1970. */
  readonly until: number
}

interface Released {
  readonly id: string
  readonly command: Command
  readonly bytes: number
}

interface Target {
  readonly record: ActorRecord | undefined
  /** Whether the actor could be loaded, which proves that it needs no other code. */
  readonly isLoaded: boolean
}

const RELEASE_COMMANDS_MAX = 256
const RELEASE_BYTES_MAX = 4 * 1024 * 1024
const OUTCOMES_MAX = 10_000

export class WaitingForCode implements Extension, Inbox {
  readonly #options: ShardOptions
  /** Waiting commands that every commit stores as pending, until a runtime with their version starts. */
  #inPending: readonly Command[] = []
  readonly #waiting: WaitingCommands
  /** Roots whose oldest command may be released. */
  readonly #candidates = new Set<Address>()
  /** The roots of the released commands that no commit has removed yet, by id. A rollback replaces the map. */
  #released = new Map<string, Address>()
  /** The released commands that are validated, and that the loop has yet to take. */
  readonly #ready = new Queue<Delivery>()
  /**
   * The outcomes of released commands, for senders that repeat one. So many commands may be released at once
   * that the actor forgets the id before the repetition arrives.
   */
  #outcomes: BoundedMap<string, CommandOutcome> | undefined
  /** Whether the shard began with active actors whose version this member lacks. */
  readonly #hasActorsWithoutCode: boolean
  #cancelTimer = () => {}
  #wake = () => {}
  #isOver = false

  constructor(options: ShardOptions, waiting: WaitingCommands) {
    const { journal, bindings, deploy } = options
    this.#options = options
    this.#waiting = waiting
    this.#hasActorsWithoutCode =
      deploy !== undefined &&
      journal
        .counts()
        .some(({ type, version, status }) => status === 'active' && !bindings.hasVersion(type, version))
    this.#beginAgain()
  }

  /**
   * Returns the journal's pending commands that may be stepped. Where commands cannot be stored to wait,
   * those whose version is missing are set aside and stay pending. Call it once, at the start.
   */
  sortPending(): readonly Command[] {
    const { journal, logger, deploy } = this.#options
    const pending = journal.pending()
    if (deploy !== undefined) return pending
    const waiting = new Set(pending.filter(command => this.#lacksVersion(command)))
    this.#inPending = [...waiting]
    if (waiting.size > 0)
      logger.warn(
        { commands: waiting.size },
        "commands wait for a version that is not registered: list it under 'previous' in the definition",
      )
    return pending.filter(command => !waiting.has(command))
  }

  /**
   * Whether the command needs a version that is not registered. It is false for an ask, whose sender gets an
   * error at once instead.
   */
  #lacksVersion(command: Command): boolean {
    if (command.kind === 'message' && command.ask !== undefined) return false
    const { record } = this.#targetOf(command.target)
    // An outdated actor holds its commands itself.
    if (record !== undefined && this.#options.bindings.isOutdated(record)) return false
    const version =
      command.kind === 'operator' && command.order.type === 'spawn' ? command.order.version : record?.version
    return version !== undefined && !this.#options.bindings.hasVersion(typeOf(command.target), version)
  }

  /** Whether the shard needs this extension: commands wait for code, or may do so during a deploy. */
  get isNeeded(): boolean {
    return this.#options.deploy !== undefined || this.total > 0
  }

  #beginAgain(): void {
    this.#released = new Map()
    for (const root of this.#waiting.trees.keys()) this.#candidates.add(root)
    this.#deliverNext()
  }

  /** The number of waiting commands, including those that are stored as pending. */
  get total(): number {
    return this.#waiting.code.byId.size + this.#inPending.length
  }

  summary(): readonly WaitSummary[] {
    const byCode = new Map<string, WaitSummary>()
    for (const { code, at } of this.#waiting.code.byId.values()) {
      const { commands = 0, until = at + this.#options.limits.deployWaitMsMax } =
        byCode.get(nameOf(code)) ?? {}
      byCode.set(nameOf(code), { ...typeAndVersion(code), commands: commands + 1, until })
    }
    return [...byCode.values()]
  }

  /** The error for a request that cannot be served until the actor's code arrives. */
  waitError(address: Address): PerdureError | undefined {
    if (!this.isActive) return undefined
    const oldest = this.#oldest(address)
    const code = oldest?.code ?? this.#missingCode({ target: address }, this.#targetOf(address))
    if (code === undefined || (oldest === undefined && !this.#isExpected(code))) return undefined
    // Without an `actorId`, clients repeat the request as for a shard that has no owner.
    return new UnavailableError(
      `${address} waits for a member that has ${nameOf(code)}: try again after the deploy`,
    )
  }

  /** Whether commands must be examined at all, which is only during a deploy. */
  get isActive(): boolean {
    return (
      this.#waiting.code.count > 0 ||
      this.#hasActorsWithoutCode ||
      this.#outcomes !== undefined ||
      this.#options.deploy?.isUnderWay === true
    )
  }

  /** Returns whether the command has to wait, or was answered or refused instead. */
  storeIfNoCode(command: Command, delivery: Delivery | undefined, open: OpenCommit): boolean {
    if (!this.isActive || !mayWait(command, delivery)) return false
    // A client may repeat a command that waits, or was released a moment ago. It gets that command's outcome.
    const repeated = this.#repeatedOutcome(command)
    if (repeated !== undefined) {
      open.reply(delivery, repeated)
      return true
    }
    const target = this.#targetOf(command.target, open)
    const missing = this.#missingCode(command, target)
    const isAwaited = isReplyAwaited(command, delivery)
    // A command waits for its missing code if a member with that code is expected. If no client waits for the reply, it
    // is also enough that the actor exists: its code has run before, and so may come back. Otherwise the command
    // waits only if it must stay behind others.
    const mayCome =
      missing !== undefined && (this.#isExpected(missing) || (!isAwaited && target.record !== undefined))
    const code = mayCome ? missing : this.#codeAhead(command)
    if (code !== undefined) this.#storeOrRefuse(command, delivery, code, open)
    return code !== undefined
  }

  #storeOrRefuse(
    command: Command,
    delivery: Delivery | undefined,
    code: MissingCode,
    open: OpenCommit,
  ): void {
    const { count, bytes } = this.#waiting.code
    const { deployCommandsMax, deployBytesMax } = this.#options.limits
    if (count >= deployCommandsMax || bytes >= deployBytesMax) {
      const [unit, max] = count >= deployCommandsMax ? ['', deployCommandsMax] : [' (bytes)', deployBytesMax]
      const queue = `the queue of commands that wait for a member with ${nameOf(code)}${unit}`
      return refuse(
        open,
        withoutDeployFields(command),
        delivery,
        new OverloadedError(queue, max, command.target),
      )
    }
    // The count of crashes (`attempts`) is not stored. The error's last argument says whether the command is the first
    // to wait for its tree.
    const { attempts: _, ...original } = command
    const error = new CommandHeldError(
      command.target,
      nameOf(code),
      open.position,
      !this.#waiting.trees.has(rootOf(command.target)),
    )
    this.#waiting.add(original, code, error, open)
    open.reply(delivery, { ok: false, error })
  }

  /** Ends the wait of a released command. Returns false if the command is a second copy, or was erased meanwhile. */
  release(id: string, open: OpenCommit): boolean {
    if (!this.#released.has(id) || !this.#waiting.code.byId.has(id)) return false
    this.#waiting.remove(id, open)
    return true
  }

  beforeCommit(open: OpenCommit): void {
    open.pendingWithoutCode = notRemovedBy(open.removals, this.#inPending)
  }

  rolledBack(): void {
    this.#beginAgain()
  }

  committed({ removals }: Commit, { waitingCommands, releasedIds }: OpenCommit): void {
    this.#inPending = notRemovedBy(removals, this.#inPending)
    if (this.#released.size === 0 && this.#waiting.code.count === 0) return
    for (const { command } of waitingCommands) this.#candidates.add(rootOf(command.target))
    const resolved = new Set(releasedIds)
    for (const [id, root] of this.#released) {
      if (!resolved.has(id) && !removals?.roots.includes(root)) continue
      this.#released.delete(id)
      this.#candidates.add(root)
    }
    this.#deliverNext()
  }

  shift(): Delivery | undefined {
    return this.#released.size > 0 ? this.#ready.shift() : this.#options.inbox.shift()
  }

  get size(): number {
    return this.#released.size > 0 ? this.#ready.size : this.#options.inbox.size
  }

  noteCommitted(positions: readonly InboxPosition[]): void {
    this.#options.inbox.noteCommitted?.(positions)
  }

  onArrival(listener: () => void): void {
    this.#wake = listener
    this.#options.inbox.onArrival(listener)
  }

  stop(): void {
    this.#isOver = true
    this.#cancelTimer()
    this.#released = new Map()
  }

  #repeatedOutcome(command: Command): CommandOutcome | undefined {
    const { count, byKey } = this.#waiting.code
    if (command.sender !== undefined || (count === 0 && this.#outcomes === undefined)) return undefined
    const key = keyOf(command)
    const waiting = byKey.get(key)
    if (waiting === undefined) return this.#outcomes?.get(key)
    const isFirst = waiting === this.#oldest(waiting.target)
    return {
      ok: false,
      error: new CommandHeldError(waiting.target, nameOf(waiting.code), waiting.position, isFirst),
    }
  }

  /** The oldest command that waits for the actor's root or any of its descendants. */
  #oldest(address: Address): WaitsForCode | undefined {
    const [oldest] = this.#waiting.trees.get(rootOf(address))?.commands ?? []
    return oldest
  }

  /**
   * Returns the type or version that the command needs and this host lacks. For a command that waits already,
   * `waitedFor` is the code that was missing then.
   */
  #missingCode(
    command: Command | Pick<Command, 'target'>,
    { record, isLoaded }: Target,
    waitedFor?: MissingCode,
  ): MissingCode | undefined {
    const { bindings, deploy } = this.#options
    const type = typeOf(command.target)
    // The code of an outdated actor was edited under the same version. That actor is upgraded or suspended instead.
    if (record !== undefined && bindings.isOutdated(record) && bindings.hasVersion(type, record.version))
      return undefined
    // An active actor needs the version that it runs on.
    if (record?.status === 'active')
      return isLoaded || bindings.hasCode(record) ? undefined : { type, version: record.version }
    // The actor has ended or does not exist. So code is missing only if the command would start a new actor, and needs
    // an unknown type, the version that a `spawn` names, or a newer version that the sender has (`callerVersion`).
    // Without the type, this host cannot tell whether an ended actor reopens. Its command does not wait, since the type
    // may have been removed for good.
    if (!bindings.has(type)) return record === undefined ? { type } : undefined
    // `waitError` passes only a target, and no command.
    if (!('kind' in command)) return undefined
    if (command.kind === 'operator' && command.order.type === 'spawn')
      return bindings.hasVersion(type, command.order.version)
        ? undefined
        : { type, version: command.order.version }
    const version = command.callerVersion
    if (version === undefined || bindings.hasVersion(type, version) || deploy === undefined) return undefined
    const own = bindings.current(type).version
    // Another member's announcement shows that the sender's version is the newer one. That member may have died before
    // this one joined, but then the waiting command has noted the same in `newerThan`.
    const isNewer =
      deploy.isNewer(type, version) || (waitedFor?.version === version && waitedFor.newerThan === own)
    // An ended actor is started again only with `reopen`.
    return isNewer && (record === undefined || mayReopen(record, { bindings }))
      ? { type, version, newerThan: own }
      : undefined
  }

  /**
   * Whether a member with the code is expected. That is so if one has announced it, and also if the version
   * is registered here: then it only lacks an activity that another member has added.
   */
  #isExpected({ type, version }: MissingCode): boolean {
    const { bindings, deploy } = this.#options
    return (
      deploy?.isAnnounced(type, version) === true ||
      (version !== undefined && bindings.hasVersion(type, version))
    )
  }

  /** Looks the actor up in the open commit if one is given, and otherwise in the journal. */
  #targetOf(address: Address, open?: OpenCommit): Target {
    const loaded = open?.tryActor(address)
    if (loaded !== undefined) return { record: loaded.record, isLoaded: true }
    try {
      const record = open ? open.base.state.record(address) : this.#options.journal.read(address)?.record
      return { record, isLoaded: false }
    } catch {
      // The record is damaged, which the step will report.
      return { record: undefined, isLoaded: false }
    }
  }

  /**
   * Returns the code that earlier commands wait for, if this command must queue behind them. A command within
   * a tree of actors may overtake those from outside.
   */
  #codeAhead(command: Command): MissingCode | undefined {
    if (isInternal(command) && !this.#waiting.trees.get(rootOf(command.target))?.internal) return undefined
    return this.#oldest(command.target)?.code
  }

  /** Delivers the next waiting commands that can be stepped, once all that were released earlier are committed. */
  #deliverNext(): void {
    if (this.#released.size > 0 || this.#isOver) return
    this.#ready.replace([])
    const batch = this.#releasable()
    if (batch.length === 0) return this.#awaitExpiry()
    const released = new Map(batch.map(({ id, command }) => [id, rootOf(command.target)]))
    this.#released = released
    this.#outcomes ??= new BoundedMap(OUTCOMES_MAX)
    void Promise.all(batch.map(({ command }) => this.#validate(command))).then(refusals => {
      // A rollback or a stop has replaced the map during the validation.
      if (this.#released !== released) return
      for (const [index, one] of batch.entries()) this.#ready.push(this.#deliveryOf(one, refusals[index]))
      this.#wake()
    })
  }

  /** Validates a released command, since the host that stored it lacked the schemas to do so. */
  async #validate(command: Command): Promise<PerdureError | undefined> {
    try {
      return command.sender === undefined ? await this.#options.deploy?.validate(command) : undefined
    } catch (error) {
      return refusedBy(error, command.target).error
    }
  }

  /**
   * Returns the next batch of commands to release. A root's commands are taken in their order, up to the first that is
   * not durable yet, or that still lacks its code and has not expired. If the batch is full, the remaining roots stay
   * in `#candidates`.
   */
  #releasable(): Released[] {
    const { clock, limits } = this.#options
    const expiredUntil = clock.now() - limits.deployWaitMsMax
    const batch: Released[] = []
    let bytes = 0
    for (const root of this.#candidates) {
      for (const waiting of this.#waiting.trees.get(root)?.commands ?? []) {
        if (batch.length >= RELEASE_COMMANDS_MAX || bytes >= RELEASE_BYTES_MAX) return batch
        if (waiting.id === undefined) break
        const command = this.#waiting.read(waiting.id)
        if (
          waiting.at > expiredUntil &&
          this.#missingCode(command, this.#targetOf(waiting.target), waiting.code) !== undefined
        )
          break
        batch.push({ id: waiting.id, command, bytes: waiting.bytes })
        bytes += waiting.bytes
      }
      this.#candidates.delete(root)
    }
    return batch
  }

  #deliveryOf({ id, command, bytes }: Released, refusal: PerdureError | undefined): Delivery {
    return {
      command: { ...command, heldAs: id },
      bytes,
      wantsNoReply: true,
      ...(refusal && { refusal }),
      respond: outcome => {
        // If the command still counts as released, its commit has failed.
        if (command.sender !== undefined || this.#released.has(id)) return
        this.#outcomes?.keep(
          keyOf(command),
          outcome.ok && 'applied' in outcome
            ? { ok: true, applied: { ...outcome.applied, duplicate: true } }
            : outcome,
        )
      },
    }
  }

  /**
   * Sets a timer for the expiry of the oldest waiting command. If none waits, the timer discards `#outcomes`
   * once senders can no longer repeat their commands.
   */
  #awaitExpiry(): void {
    const { clock, limits } = this.#options
    this.#cancelTimer()
    if (this.#waiting.code.byId.size === 0 && this.#outcomes === undefined) return
    const [oldest] = this.#waiting.code.byId.values()
    const waitMs =
      oldest === undefined ? limits.askTimeoutMs : oldest.at + limits.deployWaitMsMax - clock.now()
    this.#cancelTimer = (clock.inBackground ?? clock.after).call(clock, Math.max(1, waitMs), () => {
      if (oldest === undefined) this.#outcomes = undefined
      if (this.#waiting.code.byId.size === 0) return
      for (const { target, at } of this.#waiting.code.byId.values()) {
        if (at + limits.deployWaitMsMax > clock.now()) break
        this.#candidates.add(rootOf(target))
      }
      this.#deliverNext()
    })
  }
}

/**
 * Whether the command may wait for its code. That excludes commands that the engine regenerates from
 * records, operations requested directly of this owner, and commands that no code could accept.
 */
function mayWait(command: Command, delivery: Delivery | undefined): boolean {
  if (command.heldAs !== undefined || isInRecord(command) || isDeadLetterCommand(command)) return false
  if (delivery === undefined) return true
  // If a message in a stream cannot be read, it arrives here as an event whose type begins with `$`. A refusal with
  // `details.blob` says that a blob of the command does not exist.
  const isUnreadable = command.kind === 'message' && command.event.type.startsWith('$')
  return isAcknowledged(delivery) && !isUnreadable && delivery.refusal?.details?.blob === undefined
}

function typeAndVersion({ newerThan: _, ...code }: MissingCode): MissingCode {
  return code
}

function nameOf({ type, version }: MissingCode): string {
  return version === undefined ? `the type '${type}'` : `${type}@${version}`
}

function notRemovedBy(removals: Commit['removals'], commands: readonly Command[]): readonly Command[] {
  return removals === undefined
    ? commands
    : commands.filter(({ target }) => !removals.roots.includes(rootOf(target)))
}
