/**
 * Finds commands whose step kills the process. After an unclean start, incoming commands are committed as pending
 * before any is stepped, each marked with one attempt for the crash that has just happened.
 *
 * If there are few, each is marked again and then stepped in its own commit. If that would take too long, they are
 * stepped together; should the process die again, the next one treats them as suspects and steps them one by one. A
 * command that has used up its attempts becomes a dead letter: after three crashes, or four if it arrived in a large
 * group.
 *
 * A large group needs the fourth because a crash during a solo step may have an unrelated cause, and the log only shows
 * that nothing was committed. Two solo crashes count as proof, one does not. The first crash is never solo, so three
 * suffice only if the second is.
 *
 * Invariants:
 * - While suspects are stepped, only the first durable pending command can have begun its step.
 * - A command is abandoned only after `poisonAttemptsMax - 1` crashes in which it was that command in its shard, and
 *   from the second on in the whole process.
 * - The commit that admits a command consumes its inbox offset. No later commit names that offset.
 */

import type { Limits } from '../../../actors/limits/limits.js'
import type { Command } from '../../../actors/model/command.js'
import type { Delivery } from '../../../actors/ports/inbox.js'
import { Queue } from '../../util/queue.js'
import { Batch, type BatchDeps } from '../commit/batch.js'
import { poisonError } from '../commit/dead-letters.js'
import { isOfAction } from '../commit/failure-report.js'
import { PendingCommands } from '../commit/pending-commands.js'
import type { CommandSources, Taken } from '../inbox/command-sources.js'
import { type DeadLetterReader, PoisonLetters } from './poison-letters.js'
import { PoisonLock } from './poison-lock.js'

interface DetectorBatch {
  readonly batch: Batch
  readonly taken: readonly Taken[]
}

export class PoisonDetector {
  readonly poisonLetters: PoisonLetters
  readonly #limits: Limits
  /** Keyed by the marked command object, because two commands may share an id and both senders need a reply. */
  readonly #deliveries = new Map<Command, Delivery>()
  /** Number of commands still to be admitted with a mark. */
  #left: number
  /** Number of commands at the front of the pending list that must be stepped one by one. */
  #suspects: number
  /** Whether the first suspect is marked for this attempt; without suspects, whether the pending commands are. */
  #isMarked = false
  /** Restores the state before the last batch, if its commit fails. */
  #undo = () => {}
  #last: Batch | undefined
  /** Commands that the last batch stepped or marked again. Their deliveries are kept until it is committed. */
  #stepped: Command[] = []

  readonly #poisonLock: PoisonLock

  /**
   * @param wasKilled whether the previous process was killed
   * @param pending the commands it left pending
   */
  constructor(
    wasKilled: boolean,
    pending: readonly Command[],
    limits: Limits,
    letters: DeadLetterReader,
    poisonLock = new PoisonLock(),
  ) {
    this.poisonLetters = new PoisonLetters(letters, limits)
    this.#limits = limits
    this.#poisonLock = poisonLock
    this.#suspects = pending.some(one => one.attempts !== undefined) ? pending.length : 0
    if (this.#suspects > 0) poisonLock.suspect(this)
    this.#left = wasKilled || this.#suspects > 0 ? limits.commitCommandsMax : 0
  }

  get isActive(): boolean {
    return this.#left > 0 || this.#suspects > 0 || this.#isMarked
  }

  /** Whether another shard holds the poison lock. If so, `wake` is called when it is released. */
  isBlocked(wake: () => void): boolean {
    return this.isActive && !this.#poisonLock.mayProceed(this, wake)
  }

  /** Call when the host stops. */
  end(): void {
    this.#poisonLock.over(this)
  }

  /** Deliveries of admitted commands that have no reply yet. They must be failed if the host stops. */
  get waiting(): readonly Delivery[] {
    return [...new Set(this.#deliveries.values())]
  }

  /** The next batch, which either marks commands or steps marked ones. */
  next(deps: BatchDeps, sources: CommandSources): DetectorBatch {
    this.#forgetStepped()
    this.#poisonLock.take(this)
    const [left, suspects, isMarked] = [this.#left, this.#suspects, this.#isMarked]
    this.#undo = () => {
      this.#left = left
      this.#suspects = suspects
      this.#isMarked = isMarked
    }
    const built = this.#buildBatch(deps, sources)
    this.#last = built.batch
    return built
  }

  #buildBatch(deps: BatchDeps, sources: CommandSources): DetectorBatch {
    if (this.#suspects > 0) return { batch: this.#stepSuspect(deps), taken: [] }
    return this.#isMarked ? { batch: this.#stepMarked(deps), taken: [] } : this.#admit(deps, sources)
  }

  /** Call when a commit is durable. Its batch carries the replies for the commands it stepped. */
  committed(batch: Batch): void {
    if (batch !== this.#last) return
    this.#forgetStepped()
    if (this.#suspects === 0 && !this.#isMarked) this.#poisonLock.over(this)
  }

  #forgetStepped(): void {
    for (const command of this.#stepped) this.#deliveries.delete(command)
    this.#stepped = []
  }

  /** Restores the state before the last batch, if that is among the failed ones. */
  undo(lost: readonly Batch[]): void {
    if (this.#last === undefined || !lost.includes(this.#last)) return
    this.#last = undefined
    this.#stepped = []
    this.#undo()
  }

  #undoing(more: () => void): void {
    const undo = this.#undo
    this.#undo = () => {
      undo()
      more()
    }
  }

  /** Commits commands as pending, marked, before any of them is stepped. */
  #admit(deps: BatchDeps, sources: CommandSources): DetectorBatch {
    const taken: Taken[] = []
    const pending = new PendingCommands(deps.pending)
    const { commitCommandsMax, pendingBytesMax } = this.#limits
    while (pending.size < commitCommandsMax && pending.bytes < pendingBytesMax / 2) {
      const one = sources.take()
      if (one === undefined) break
      taken.push(one)
      pending.push(one.command)
    }
    if (taken.length + deps.pending.length === 0) return { batch: new Batch(deps), taken }
    const batch = changingPending(deps, [])
    for (const { delivery } of taken) if (delivery !== undefined) batch.consumeOffset(delivery)
    // A command that is held for its actor's code is not stepped, so it cannot crash.
    const admitted = taken.filter(one => !isForwarded(one, batch) && !batch.holds(one.command, one.delivery))
    const stepped = admitted.filter(one => one.delivery?.refusal === undefined)
    const commands = [...deps.pending, ...stepped.map(toPending)].map(marked)
    const [head] = commands
    if (head !== undefined && commands.length <= this.#limits.soloCommandsMax) {
      this.#suspects = commands.length
      commands[0] = marked(head)
    }
    for (const [index, { delivery }] of stepped.entries())
      if (delivery !== undefined)
        this.#deliveries.set(commands[deps.pending.length + index]!, withoutOffset(delivery))
    this.#undoing(() => {
      for (const command of commands) this.#deliveries.delete(command)
    })
    this.#isMarked = head !== undefined
    this.#left -= deps.pending.length + taken.length
    batch.pending.replace([...commands, ...batch.pending.toArray()])
    return { batch: admitting(batch, admitted), taken }
  }

  /** Steps as many as fit in one commit. The rest stay pending and marked, ahead of newly sent commands. */
  #stepMarked(deps: BatchDeps): Batch {
    const batch = changingPending(deps, [])
    const left = new Queue<Command>()
    left.replace(deps.pending)
    const stepped: Command[] = []
    for (let next = left.shift(); next !== undefined; next = batch.isFull ? undefined : left.shift()) {
      batch.apply(next, this.#deliveries.get(next))
      stepped.push(next)
    }
    this.#stepped = stepped
    const rest = left.toArray()
    this.#isMarked = rest.some(one => one.attempts !== undefined)
    if (rest.length === 0) batch.cascade(this.#limits.commitCommandsMax)
    else batch.pending.replace([...rest, ...batch.pending.toArray()])
    return batch
  }

  #stepSuspect(deps: BatchDeps): Batch {
    const [head, ...rest] = deps.pending as [Command, ...Command[]]
    const isExhausted = this.#isExhausted(head)
    if (!this.#isMarked && !isExhausted) {
      this.#isMarked = true
      return changingPending(deps, [this.#marked(head), ...rest])
    }
    const batch = changingPending(deps, rest)
    this.#suspects--
    batch.released = []
    // A command admitted by an earlier process has no delivery here.
    if (this.#isMarked) batch.apply(head, this.#deliveries.get(head))
    else {
      batch.abandon(head, poisonError(head))
      this.poisonLetters.forget()
    }
    this.#stepped.push(head)
    // Commands released from quarantine are suspects too. No client waits for them.
    const released = batch.released.map((one): Command => ({ ...one, unheard: true }))
    this.#suspects += released.length
    const [next, ...others] = [...released, ...batch.pending.toArray()]
    batch.pending.replace(next === undefined ? [] : [next, ...others])
    this.#isMarked = this.#suspects > 0 && next !== undefined && !this.#isExhausted(next)
    if (this.#isMarked) batch.pending.replace([this.#marked(next!), ...others])
    return batch
  }

  /** Marks a command and associates its delivery with the marked copy. */
  #marked(command: Command): Command {
    const again = marked(command)
    const delivery = this.#deliveries.get(command)
    if (delivery === undefined) return again
    this.#deliveries.set(again, delivery)
    this.#stepped.push(command)
    this.#undoing(() => this.#deliveries.delete(again))
    return again
  }

  #isExhausted(command: Command): boolean {
    return (command.attempts ?? 0) >= this.#limits.poisonAttemptsMax
  }
}

/** The event of a custom action becomes pending, and is admitted with the next batch. */
function isForwarded({ command, delivery }: Taken, batch: Batch): boolean {
  if (delivery !== undefined || !isOfAction(command)) return false
  batch.forward(command)
  return true
}

function admitting(batch: Batch, taken: readonly Taken[]): Batch {
  for (const { command, delivery } of taken) {
    // A refused command is never stepped, so it cannot crash. Refuse it now: the next process would not know why.
    if (delivery?.refusal !== undefined) batch.reject(delivery, delivery.refusal)
    // Count losses now, so that a result still matches the record's attempt if it crashes the process.
    else batch.countLosses(command)
  }
  return batch
}

/** The command as stored for a step that may happen in another process. */
function toPending({ command, delivery }: Taken): Command {
  return delivery?.wantsNoReply === true ? { ...command, unheard: true } : command
}

/** The inbox is already consumed past this offset. Committing it again would rewind the next owner. */
function withoutOffset({ place: _, ...delivery }: Delivery): Delivery {
  return delivery
}

function changingPending(deps: BatchDeps, pending: readonly Command[]): Batch {
  const batch = new Batch({ ...deps, pending })
  batch.changesPending = true
  return batch
}

function marked(command: Command): Command {
  return { ...command, attempts: (command.attempts ?? 0) + 1 }
}
