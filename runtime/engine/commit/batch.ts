/**
 * A batch of steps on its way to becoming one commit. Nothing here is visible to anyone before the commit is
 * durable; a batch that could not be committed is thrown away and leaves no trace.
 */

import { type Address, parentOf } from '../../../actors/address.js'
import { toErrorValue, toTracedError } from '../../../actors/codec.js'
import type { Command } from '../../../actors/command.js'
import type { Commit, InboxPosition, JournalEntry, PublishedEvent } from '../../../actors/commit.js'
import {
  type ErrorValue,
  LetterNotFoundError,
  NotBornError,
  type PerdureError,
} from '../../../actors/errors.js'
import type { Answer, AppliedCommand, Delivery } from '../../../actors/inbox.js'
import { stepFailed } from '../../../actors/restored-error.js'
import { isRevision } from '../../../actors/revision.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Application, Applied, StepDeps } from '../step/application.js'
import { applyCommand, failCommand } from '../step/apply-command.js'
import { awaits } from '../step/apply-result.js'
import { birthFor } from '../step/birth.js'
import type { Act } from '../step/draft.js'
import { replacedBy } from '../step/reopen.js'
import { assertKnownState, versionedChild } from '../until.js'
import type { BatchDeps } from './batch-deps.js'
import { type FailureReport, failuresIn } from './failure-report.js'
import { heldBack, isKept } from './held-back.js'
import { awaitedAs, isAboutLetter, type LetterCommand, Letters, meantBy } from './letters.js'
import {
  answerTo,
  isInRecord,
  refusal,
  refusedBy,
  seenBy,
  toldOfRefusal,
  unmoved,
  wantsNoReply,
  wasBornOn,
} from './outcomes.js'
import { PendingCommands } from './pending-commands.js'
import { indexOf } from './record-index.js'

/** An answer that is due once the commit is durable. */
export interface DueAnswer {
  readonly delivery: Delivery
  readonly answer: Answer
  /** For a repeated command: the entry whose state the first answer had. */
  readonly repeatOf?: { readonly address: Address; readonly seq: number }
}

/** What came of a command, and the birth that has to be taken before it. */
interface Stepped {
  readonly application: Application
  readonly birth?: Applied
}

/**
 * Each commit contains all pending commands. So of many a batch steps this share at least: all commits together then contain each
 * command a few times, however many a step has sent.
 */
const PENDING_SHARE = 4

export class Batch {
  readonly pending: PendingCommands
  /** For actors of other shards. */
  readonly #sent: Command[] = []
  readonly #taken = new Map<InboxPosition['inbox'], InboxPosition>()
  readonly entries: JournalEntry[] = []
  readonly published: PublishedEvent[] = []
  readonly acts: Act[] = []
  readonly answers: DueAnswer[] = []
  readonly failures: FailureReport[] = []
  /** The life that each entry led to, for those who follow an actor. */
  readonly stepped: ActorInstance[] = []
  readonly instances = new Map<Address, ActorInstance>()
  readonly #letters: Letters
  readonly #snapshots = new Set<Address>()
  readonly #place = { before: (of: Address) => this.#before(of), deps: () => this.#stepSite() }
  #deps: BatchDeps
  /** Whether the pending commands must be committed although nothing was stepped. */
  changesPending = false
  /** What released actors held back, when that is not to be stepped with their release. */
  released: Command[] | undefined
  /** Commands looked at, applied or not. */
  size = 0
  /** Most commands it steps. */
  readonly sizeMax: number
  /** Bytes it has gathered, or a little more. */
  #bytes = 0

  constructor(deps: BatchDeps) {
    this.#deps = deps
    this.#letters = new Letters(id => deps.letter(id))
    this.pending = new PendingCommands(deps.pending)
    this.sizeMax = Math.max(deps.limits.batchCommandsMax, Math.floor(this.pending.size / PENDING_SHARE))
  }

  /** The time, for what is stepped from now on: a batch is filled in several turns. */
  timed({ now, stamp, format }: Pick<BatchDeps, 'now' | 'stamp' | 'format'>): void {
    this.#deps = { ...this.#deps, now, stamp, format }
  }

  /** The dead letters it takes away. */
  get settled(): ReadonlySet<string> {
    return new Set(this.#letters.settled.map(one => one.id))
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    // However much is carried on, something of it is stepped.
    if (this.size === 0) return false
    const { commitBytesMax, commitMessagesMax } = this.#deps.limits
    const messages = this.published.length + this.#sent.length
    const bytes = this.#bytes + this.pending.bytes
    return this.size >= this.sizeMax || bytes >= commitBytesMax || messages >= commitMessagesMax
  }

  /** Whether it should step more before it is committed, because its commit would contain mostly pending commands. */
  get isMostlyPending(): boolean {
    return this.pending.size > PENDING_SHARE * this.size && !this.isFull
  }

  /** Steps commands that actors sent, up to `max` in this batch. */
  cascade(max: number): void {
    while (this.size < max && !this.isFull) {
      const next = this.pending.shift()
      if (next === undefined) return
      // One that has no effect any more is removed from the journal all the same.
      if (this.#deps.pending.length > 0) this.changesPending = true
      this.apply(next)
    }
  }

  apply(given: Command, delivery?: Delivery): void {
    this.size++
    this.#bytes += delivery?.bytes ?? 0
    if (delivery !== undefined) this.took(delivery)
    const refusal = delivery?.refusal ?? this.#refusedWait(delivery)
    if (refusal !== undefined) return this.turnAway(delivery!, refusal)
    this.countLosses(given)
    if (isAboutLetter(given)) return this.#settleLetter(given, delivery)
    const command = this.#announce(given)
    const { application, birth } = this.#step(command)
    if (birth !== undefined) this.#takeBirth(birth)
    const isHeard = delivery !== undefined && delivery.wantsNoReply !== true
    const taken = heldBack(application, command, isHeard, this.#place)
    this.#take(taken, command, delivery, birth !== undefined)
  }

  /** Why a child cannot come to the state that its sender waits for: which states it has is known here alone. */
  #refusedWait(delivery: Delivery | undefined): PerdureError | undefined {
    if (delivery?.until === undefined || parentOf(delivery.command.target) === undefined) return undefined
    const { target } = delivery.command
    const child = this.#before(target)
    try {
      if (child !== undefined) assertKnownState(target, delivery.until, versionedChild(child))
      return undefined
    } catch (error) {
      return error as PerdureError
    }
  }

  /** Lets an actor count the attempts that were lost with earlier processes, before it takes the command. */
  countLosses(given: Command): void {
    const { lostAttempts } = this.#deps
    const before = lostAttempts?.isOver === false ? this.#before(given.target) : undefined
    const order = before && lostAttempts?.before(given, before)
    if (order === undefined) return
    const command = this.#announce(order)
    this.#take(this.#tryApply(command), command, undefined)
  }

  /** Refuses what was found wrong before any step. */
  turnAway(delivery: Delivery, refusal: PerdureError): void {
    this.#refuse(delivery.command, refusal, delivery, true)
  }

  /** With the commit, its inbox is read as far as that. */
  took({ place }: Delivery): void {
    if (place !== undefined) this.#taken.set(place.inbox, place)
  }

  #send(command: Command): void {
    if (this.#deps.isHere?.(command.target) === false) this.#sent.push(command)
    else this.pending.push(command)
  }

  /** Applies a command, and before it the birth of its actor where there is none yet. */
  #step(command: Command): Stepped {
    const application = this.#tryApply(command)
    if (application.kind !== 'refused' || !(application.error instanceof NotBornError)) return { application }
    const birth = this.#bear(command)
    if (birth === undefined) return { application }
    // The letter holds what was sent, of which the birth is only the beginning.
    if (birth.kind === 'stillborn')
      return { application: { ...birth, deadLetter: { ...birth.deadLetter, command } } }
    if (birth.kind !== 'applied') return { application: birth }
    const born = this.#tryApply(command, { born: birth })
    // Nobody is born for a message that is refused.
    return born.kind === 'refused' ? { application: born } : { application: born, birth }
  }

  /** Takes a letter away, and steps its command again when that is wanted. A refused one stays where it is. */
  #settleLetter(order: LetterCommand, delivery: Delivery | undefined): void {
    const answer = (answer: Answer) => {
      if (delivery !== undefined) this.answers.push({ delivery, answer })
    }
    const letter = this.#letters.find(order)
    if (letter === undefined) return answer({ ok: false, error: new LetterNotFoundError(order.order.letter) })
    const { commandId } = order
    const receipt = (handled: boolean): Answer => ({
      ok: true,
      letter: { commandId, position: this.#deps.position + this.entries.length, handled },
    })
    if (order.order.type === 'drop') {
      this.#letters.settle(order)
      return answer(receipt(true))
    }
    const command = this.#announce(meantBy(letter))
    const { application, birth } = this.#stepAgain(command)
    if (application.kind === 'refused') {
      this.#deps.observer?.stepped(command, application)
      return answer({ ok: false, error: application.error })
    }
    this.#letters.settle(order)
    if (birth !== undefined) this.#takeBirth(birth)
    this.#take(application, command, undefined)
    if (application.kind === 'applied' && application.entry.outcome === 'failed')
      return answer(answerTo(application))
    if (application.kind === 'stillborn')
      return answer({ ok: false, error: stepFailed(command.target, 1, application.error) })
    answer(receipt(application.kind === 'applied' && application.entry.outcome === 'applied'))
  }

  #stepAgain(command: Command): Stepped {
    const token = awaitedAs(command)
    if (token === undefined) return this.#step(command)
    try {
      const asker = this.instances.get(token.actor) ?? this.#deps.cache.get(token.actor, this.#deps.now)
      const isAwaited = asker !== undefined && awaits(asker, { token })
      return isAwaited ? this.#step(command) : { application: { kind: 'dropped' } }
    } catch (error) {
      return { application: refusedBy(error, token.actor) }
    }
  }

  /** Tells whoever looks on, and takes the command on as that gives it back. */
  #announce(command: Command): Command {
    const { observer } = this.#deps
    return observer === undefined ? command : observer.stepping(command, this.#before(command.target))
  }

  /** The actor before the step, for whoever looks on: what is wrong with it the step itself finds out. */
  #before(address: Address): ActorInstance | undefined {
    try {
      return this.instances.get(address) ?? this.#deps.cache.get(address, this.#deps.now)
    } catch {
      return undefined
    }
  }

  /** Gives up a command whose step kills the process: it fails without being stepped. */
  abandon(given: Command, error: ErrorValue): void {
    // The letter it is about stays, as it was.
    if (isAboutLetter(given)) return
    this.countLosses(given)
    const command = this.#announce(given)
    const application = this.#tryApply(command, { failure: error })
    if (application.kind === 'refused' && command.sender === undefined) this.#bury(command, error)
    this.#take(application, command, undefined)
  }

  /** Gives birth to the actor a message wants; undefined when nothing says with what. */
  #bear(command: Command): Application | undefined {
    try {
      const start = birthFor(command, this.#deps)
      if (start === undefined) return undefined
      return this.#tryApply(start)
    } catch (error) {
      return { kind: 'refused', error: stepFailed(command.target, 1, toTracedError(error)) }
    }
  }

  /** `born`: the actor's birth, not taken yet. `failure`: let it fail with that. */
  #tryApply(command: Command, { born, failure }: { born?: Applied; failure?: ErrorValue } = {}): Application {
    try {
      const before = born?.instance ?? this.instances.get(command.target) ?? this.#committed(command)
      const known = before === undefined && failure === undefined && this.#deps.unborn?.refusal(command)
      if (known) return { kind: 'refused', error: known, isKept: true }
      const deps = this.#stepSite(born)
      return failure === undefined
        ? applyCommand(before, command, deps)
        : failCommand(before, command, deps, failure)
    } catch (error) {
      return refusedBy(error, command.target)
    }
  }

  #committed(command: Command): ActorInstance | undefined {
    try {
      return this.#deps.cache.get(command.target, this.#deps.now)
    } catch (error) {
      const replaced = replacedBy(command, this.#deps.record?.(command.target), this.#stepSite())
      if (replaced === undefined) throw error
      return replaced
    }
  }

  /** @param born the actor's birth, not taken yet. */
  #stepSite(born?: Applied): StepDeps {
    const { bindings, limits, format, stamp: now, position } = this.#deps
    return {
      position: position + this.entries.length + (born === undefined ? 1 : 2),
      now,
      limits,
      bindings,
      format,
      isJustStarted: born !== undefined,
      sendsMax: limits.pendingCommandsMax - this.pending.size - (born?.sends.length ?? 0),
      sendsBytesMax: limits.pendingBytesMax - this.pending.bytes - (born?.leavingBytes ?? 0),
    }
  }

  #takeBirth(birth: Applied): void {
    this.#deps.observer?.stepped(birth.entry.command, birth)
    this.#takeApplied(birth)
  }

  /** @param isBornOnIt whether the actor was born for it just before */
  #take(
    application: Application,
    command: Command,
    delivery: Delivery | undefined,
    isBornOnIt = false,
  ): void {
    this.#deps.observer?.stepped(command, application)
    for (const failure of failuresIn(command, application)) this.failures.push(failure)
    switch (application.kind) {
      case 'applied': {
        this.#takeApplied(application)
        if (delivery !== undefined) this.answers.push({ delivery, answer: answerTo(application, isBornOnIt) })
        // Whatever was sent since stands behind them.
        if (this.released !== undefined) this.released.push(...application.released)
        else for (const held of application.released) this.apply(held)
        return
      }
      case 'repeated': {
        const { seq, position, handled, error } = application.recent
        if (delivery === undefined) return
        const created = wasBornOn(application.recent, this.#before(command.target))
        const answer: Answer =
          error === undefined
            ? {
                ok: true,
                applied: { ...this.#seen(command), seq, position, handled, created, duplicate: true },
              }
            : { ok: false, error: stepFailed(command.target, seq, error) }
        this.answers.push({ delivery, answer, repeatOf: { address: command.target, seq } })
        return
      }
      case 'existing':
        if (delivery !== undefined)
          this.answers.push({ delivery, answer: { ok: true, applied: this.#seen(command) } })
        return
      case 'stillborn':
        this.#letters.dead.push(application.deadLetter)
        for (const send of application.sends) this.#send(send)
        return this.#refuse(command, stepFailed(command.target, 1, application.error), delivery, false)
      case 'refused':
        return this.#refuse(command, application.error, delivery, !isKept(command, application))
      case 'dropped':
        if (delivery !== undefined)
          this.answers.push({ delivery, answer: unmoved(command, this.#before(command.target)) })
        return
    }
  }

  #takeApplied(application: Applied): void {
    const { instance, entry, sends, published, acts, leavingBytes, deadLetter } = application
    // From such a snapshot, later states can be folded without the code of the version before.
    const isSuccessor = instance.record.incarnation === entry.position && entry.seq > 1
    if (
      isRevision(entry.command) ||
      (isSuccessor && this.#before(entry.address)?.record.version !== instance.record.version)
    )
      this.#snapshots.add(entry.address)
    this.instances.set(entry.address, instance)
    this.#bytes += instance.weight + leavingBytes
    this.entries.push(entry)
    this.stepped.push(instance)
    for (const send of sends) this.#send(send)
    for (const event of published) this.published.push(event)
    for (const act of acts) this.acts.push(act)
    if (deadLetter !== undefined) this.#letters.dead.push(deadLetter)
    if (entry.seq % instance.binding.behaviour.snapshotEvery === 0) this.#snapshots.add(entry.address)
  }

  /** Tells whoever sent it; what an actor sent and nobody will apply is kept as a dead letter. */
  #refuse(command: Command, error: PerdureError, delivery: Delivery | undefined, keep: boolean): void {
    if (delivery !== undefined) this.answers.push({ delivery, answer: { ok: false, error } })
    const value = toErrorValue(error)
    const token = toldOfRefusal(command)
    if (token !== undefined) this.#send(refusal(token, command, value))
    if (wantsNoReply(command, delivery) && keep && !isInRecord(command)) this.#bury(command, value)
  }

  #bury(command: Command, error: ErrorValue): void {
    this.#letters.dead.push({
      position: this.#deps.position + this.entries.length,
      at: this.#deps.now,
      command,
      error,
    })
  }

  /** What a command that changed nothing is answered with. */
  #seen(command: Command): AppliedCommand {
    const instance =
      this.instances.get(command.target) ?? this.#deps.cache.get(command.target, this.#deps.now)!
    return seenBy(command, instance)
  }

  get isEmpty(): boolean {
    return (
      !this.changesPending &&
      this.entries.length === 0 &&
      this.#letters.isEmpty &&
      this.#sent.length === 0 &&
      this.#taken.size === 0
    )
  }

  toCommit(): Commit {
    return {
      first: this.#deps.position + 1,
      at: this.#deps.now,
      entries: this.entries,
      records: [...this.instances.values()].map(instance => ({
        record: instance.record,
        index: indexOf(instance),
        persistSnapshot: this.#snapshots.has(instance.record.address),
      })),
      pending: this.pending.toArray(),
      published: this.published,
      deadLetters: this.#letters.dead,
      settledLetters: this.#letters.settled,
      ...(this.#sent.length === 0 ? {} : { sent: this.#sent }),
      ...(this.#taken.size === 0 ? {} : { taken: [...this.#taken.values()].map(asData) }),
    }
  }
}

/** An inbox may say of a place what it has to look up: only of those that are committed. */
function asData({ inbox, sequence, hash, index }: InboxPosition): InboxPosition {
  return index === undefined ? { inbox, sequence, hash } : { inbox, sequence, hash, index }
}
