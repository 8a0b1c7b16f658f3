/**
 * A shard's side of sources, whose readers (runtime/addons/source) send it the commands from a user's stream in
 * batches.
 *
 * For each source, the shard stores a **mark**: the position of the last command that it has taken from that source
 * (actors/model/source.ts). It drops the commands up to the mark, so any number of readers may send the same commands.
 *
 * Each source also has a **home shard**, which is the shard of the source's own address. There this module also stores
 * the state of the source's reader, and passes requests on to the reader.
 *
 * Invariant: the commit that applies a command, holds it or makes it a dead letter also moves the mark to that command.
 * The mark never moves past a command for which none of these has happened.
 */

import type { SourceView } from '#actors/contract/system.ts'
import { PerdureError, QuarantinedError, SuspendedError, UnavailableError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit, InboxPosition, SourceState } from '#actors/model/commit.ts'
import {
  isAfter,
  markAfter,
  markIn,
  markPosition,
  readerPosition,
  SOURCE_PREFIX,
  type SourceBatch,
  type SourceCommand,
} from '#actors/model/source.ts'
import type { CommandOutcome, Delivery, InputState } from '#actors/ports/inbox.ts'
import { Wakeup } from '#actors/util/listeners.ts'
import type { Extension, Host, Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { refusedBy } from '../commit/unapplied.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { isDeadLetterCommand } from '../step/apply-operation.ts'
import { awaitHeldSchemas } from '../step/parse-command.ts'

/** A time that is due whatever the clock shows. */
const AT_ONCE = 0

/** The reader of a source, as its home shard sees it. */
export interface AttachedReader {
  view(): SourceView
  /**
   * Tells whether the reader has delivered what was stored by `since`, and is not far behind now. With 0, it only tells
   * whether the reader has stopped, and may wait up to a second for that.
   */
  stateSince(since: number): Promise<InputState>
  /** Ends a wait for an operator. Resolves with whether there was one. */
  resume(from: number | 'end' | undefined): Promise<boolean>
  /** Routes the message of a dead letter again, and delivers its commands. */
  reroute(unroutable: Command): Promise<void>
  /** Called when a pause or the shard has ended. */
  wake(): void
}

interface IntakeHost extends Host {
  readonly refusal: PerdureError | undefined
  readonly isOver: boolean
  deliver(delivery: Delivery): void
  feed(delivery: Delivery): void
}

type IntakeOptions = Pick<ShardOptions, 'journal' | 'bindings' | 'logger' | 'inputs' | 'clock'>

type CheckedCommand = SourceCommand & Pick<Delivery, 'refusal'>

/** What the deliveries of one batch share. */
interface Progress {
  readonly respond: (outcome: CommandOutcome) => void
  /** The first command that was refused for now, and the mark before it. */
  postponed?: { readonly number: number; readonly mark: InboxPosition; readonly error: PerdureError }
}

class SourceDelivery implements Delivery {
  readonly command: Command
  readonly bytes: number
  readonly refusal: PerdureError | undefined
  readonly wantsNoReply = true
  readonly respond: Delivery['respond']
  readonly inboxPosition: InboxPosition
  readonly storedAt: number
  readonly #before: InboxPosition
  readonly #number: number
  readonly #progress: Progress

  /** @param marks the mark before each command of the batch, and after the last */
  constructor(checked: CheckedCommand, number: number, marks: readonly InboxPosition[], progress: Progress) {
    this.command = checked.command
    this.bytes = checked.bytes
    // `time` is a string of nanoseconds since 1970. Without its last six digits it is in milliseconds.
    this.storedAt = Number(checked.time.slice(0, -6))
    this.refusal = checked.refusal
    this.respond = progress.respond
    this.inboxPosition = marks[number + 1]!
    this.#before = marks[number]!
    this.#number = number
    this.#progress = progress
  }

  /** The postponed command of the batch, if it is this one or an earlier one. */
  get blockedBy(): Progress['postponed'] {
    const { postponed } = this.#progress
    return postponed !== undefined && postponed.number <= this.#number ? postponed : undefined
  }

  /**
   * Decides whether the reader will send this refused command again. If so, returns the mark before the command. Only a
   * retryable error of the step leads to that, and never a `refusal` that the command came with.
   */
  postpone(error: PerdureError): InboxPosition | undefined {
    // A suspended or quarantined actor refuses only when its record is full, and must not stop the source for all
    // others.
    const isOfStoppedActor = error instanceof SuspendedError || error instanceof QuarantinedError
    if (!error.retryable || isOfStoppedActor || error === this.refusal) return undefined
    this.#progress.postponed = { number: this.#number, mark: this.#before, error }
    return this.#before
  }
}

export class SourceIntake implements Extension {
  readonly readers = new Map<string, AttachedReader>()
  readonly #options: IntakeOptions
  readonly #host: IntakeHost
  /** The last batch of each source. Never rejects. */
  readonly #batches = new Map<string, Promise<unknown>>()
  /** States of readers that are not durable yet. */
  readonly #unsaved = new Map<string, SourceState>()
  /** The ids of the redrives whose messages have been routed again. */
  readonly #rerouted = new Set<string>()
  readonly #changed = new Wakeup()
  /** When the states in `#unsaved` need a commit of their own, unless another commit has taken them along by then. */
  commitDueAt = Number.POSITIVE_INFINITY

  constructor(options: IntakeOptions, host: IntakeHost) {
    this.#options = options
    this.#host = host
  }

  /**
   * Steps the commands of a batch, after the source's earlier batches. Resolves once all are durable. After an error,
   * some of the first commands may be durable, and the batch can be sent again.
   */
  take(batch: SourceBatch<CheckedCommand>): Promise<void> {
    const taken = Promise.resolve(this.#batches.get(batch.source)).then(() => this.#take(batch))
    this.#batches.set(
      batch.source,
      taken.catch(() => {}),
    )
    return taken
  }

  async #take({ source, generation, commands }: SourceBatch<CheckedCommand>): Promise<void> {
    const { journal, bindings, logger } = this.#options
    const host = this.#host
    await Promise.all(
      commands.flatMap(({ command, refusal }) =>
        refusal ? [] : (awaitHeldSchemas(command, bindings, host) ?? []),
      ),
    )
    this.assertOpen()
    // A batch without a generation is the retry of a dead letter. Its commands lie before the mark, and do not move it.
    if (generation === undefined) return this.#takeUnmarked(commands)
    if (host.isPaused) throw new UnavailableError('the runtime is paused')
    const before = markIn(journal.taken(), source, generation)
    const fresh = commands.filter(offset => isAfter(offset, before))
    const marks = [markPosition(source, generation, before)]
    let mark = before
    for (const offset of fresh) {
      mark = markAfter(offset, mark)
      marks.push(markPosition(source, generation, mark))
    }
    // `markAfter` has found that the stream was truncated, and now uses its sequences again.
    if (mark.truncatedAt !== before.truncatedAt)
      logger.error(
        { source, upTo: before.sequence },
        'a stream has lost messages that its source had read; the new messages with their sequences take effect too',
      )
    let left = fresh.length
    const progress: Progress = {
      respond: outcome => {
        // `JournalFull` is only an interim reply. The command stays queued, and gets another reply later.
        if ((outcome.ok || outcome.error.code !== 'JournalFull') && --left === 0) this.#changed.notify()
      },
    }
    fresh.forEach((checked, number) => void host.feed(new SourceDelivery(checked, number, marks, progress)))
    await this.#until(() => left <= 0)
    if (progress.postponed !== undefined) throw progress.postponed.error
  }

  async #takeUnmarked(commands: readonly CheckedCommand[]): Promise<void> {
    for (const { command, bytes, refusal } of commands) {
      const outcome = await new Promise<CommandOutcome>(respond =>
        this.#host.deliver({ command, bytes, refusal, respond, wantsNoReply: true }),
      )
      this.assertOpen()
      if (!outcome.ok && outcome.error.code === 'JournalFull') throw outcome.error
    }
  }

  /** Throws an `UnavailableError` if the shard accepts no commands. */
  assertOpen(): void {
    if (this.#host.refusal !== undefined) throw this.#host.refusal
  }

  /**
   * Waits until `isDone` holds. It throws if the shard ends, even if `isDone` holds then, because a shard that ends
   * also responds to the commands that it has not committed.
   */
  async #until(isDone: () => boolean): Promise<void> {
    while (!isDone() && !this.#host.isOver) await this.#changed.wait()
    if (this.#host.isOver) this.assertOpen()
  }

  /**
   * Tells how far a source has caught up. Only the source's home shard can answer. During a deploy that adds the
   * source, it may not run here yet, and then counts as read.
   */
  async stateOf(name: string, since: number): Promise<InputState> {
    if (!this.#options.inputs?.includes(`source:${name}`)) return 'read'
    return this.readers.get(name)?.stateSince(since) ?? 'behind'
  }

  /** Adds the state of a reader to the next commit, and asks for a commit if none comes within `withinMs`. */
  save(name: string, state: SourceState, withinMs = 0): void {
    this.#unsaved.set(name, state)
    const dueAt = withinMs === 0 ? AT_ONCE : this.#options.clock.now() + withinMs
    this.commitDueAt = Math.min(this.commitDueAt, dueAt)
    this.#host.wake()
  }

  /** A shard that is stopping ignores `commitDueAt`, so a state that could wait is then saved at once. */
  get wantsCommit(): boolean {
    return this.commitDueAt < Number.POSITIVE_INFINITY && this.#host.refusal !== undefined
  }

  whenSaved(name: string): Promise<void> {
    return this.#until(() => !this.#unsaved.has(name))
  }

  /** Returns the source's reader. Throws a `PerdureError` with that code if the source is not running. */
  reader(name: string, code: 'NotFound' | 'Unavailable'): AttachedReader {
    const reader = this.readers.get(name)
    if (reader !== undefined) return reader
    const reason = `no source named '${name}' is running: check the name, and the option 'sources' of each process`
    throw code === 'NotFound'
      ? new PerdureError(code, reason)
      : new UnavailableError(reason, undefined, false)
  }

  /**
   * Refuses the commands of a batch that follow a postponed one, so that the mark stays before the postponed command.
   */
  refuseIfBlocked(delivery: Delivery | undefined, open: OpenCommit): boolean {
    const blockedBy = delivery instanceof SourceDelivery ? delivery.blockedBy : undefined
    if (blockedBy === undefined) return false
    open.consume({ inboxPosition: blockedBy.mark })
    open.reply(delivery, { ok: false, error: blockedBy.error })
    return true
  }

  /** The redrive of an unroutable message comes twice: first to route the message, and then to remove its letter. */
  redriveOwn(command: Command, delivery: Delivery | undefined, steps: Steps): boolean {
    const { target, commandId } = command
    if (
      !isDeadLetterCommand(command) ||
      command.order.type !== 'redrive' ||
      !target.startsWith(SOURCE_PREFIX)
    )
      return false
    const { open } = steps
    const id = command.order.letter
    const isRerouted = this.#rerouted.delete(commandId)
    const letter = open.resolvedLetters.has(id) ? undefined : open.base.state.letter(id)
    if (letter?.command.target !== target || delivery === undefined) return false
    if (isRerouted) {
      open.resolvedLetters.set(id, { id, how: 'redriven' })
      steps.tookEffect(command)
      open.reply(delivery, { ok: true, letter: { commandId, position: open.position, handled: true } })
    } else void this.#reroute(letter.command, delivery)
    return true
  }

  async #reroute(unroutable: Command, redrive: Delivery): Promise<void> {
    try {
      await this.reader(unroutable.target.slice(SOURCE_PREFIX.length), 'Unavailable').reroute(unroutable)
      this.assertOpen()
      this.#rerouted.add(redrive.command.commandId)
      this.#host.deliver(redrive)
    } catch (error) {
      redrive.respond({ ok: false, error: refusedBy(error, unroutable.target).error })
    }
  }

  beforeCommit(open: OpenCommit): void {
    if (this.commitDueAt === Number.POSITIVE_INFINITY) return
    this.commitDueAt = Number.POSITIVE_INFINITY
    for (const [name, state] of this.#unsaved) open.consume({ inboxPosition: readerPosition(name, state) })
  }

  committed({ taken }: Commit): void {
    if (this.#unsaved.size === 0) return
    for (const [name, state] of this.#unsaved)
      if (taken?.some(({ reader }) => reader === state)) this.#unsaved.delete(name)
    this.#changed.notify()
  }

  rolledBack(): void {
    if (this.#unsaved.size > 0) this.commitDueAt = AT_ONCE
  }

  resumed(): void {
    for (const reader of this.readers.values()) reader.wake()
  }

  /** Wakes all that waits, so that it sees that the shard has ended. */
  stop(): void {
    this.#changed.notify()
    this.resumed()
  }
}
