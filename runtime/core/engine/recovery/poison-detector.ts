/**
 * Finds poison commands: commands whose step kills the process, for example by using up its memory. Without this
 * module, such a command would be delivered again after each restart, and the shard would never get past it.
 *
 * A process that dies cannot record why. So each try is counted before it begins: the command is **marked**, which
 * means that it is committed as pending with a higher number in `attempts`. A **suspect** is a pending command that is
 * stepped alone in its commit.
 *
 * Suppose the commands A, B and C arrive, B kills the process, and `poisonAttemptsMax` is 3:
 * 1. The next process sees that it follows a kill. A, B and C arrive again, and `#admit` marks each for the crash that
 *    has just happened. They are few, so they become suspects, and A is marked again for the coming try.
 * 2. `#stepSuspect` steps A, and marks B in the same commit. The step of B kills the process a second time.
 * 3. The third process finds B first among the pending commands. It marks B for the last time, steps it, and dies.
 * 4. The fourth process finds that B has used up its attempts. B becomes a dead letter, and C is stepped.
 *
 * If more than `soloCommandsMax` commands arrive, a commit for each would take too long. `#stepMarked` then steps them
 * together, and they become suspects only if the process dies again. That takes four crashes instead of three, because
 * only two crashes during a command's own step count as proof. A single one may have an unrelated cause.
 *
 * Invariants:
 * - While suspects are stepped, only the first durable pending command can have begun its step.
 * - A command is abandoned only after `poisonAttemptsMax - 1` crashes in which it was the first pending command of its
 *   shard. From the second of those on, it was the only one in the whole process (poison-lock.ts). No activity begins
 *   during its last attempt.
 * - The commit that admits a command consumes its inbox offset. No later commit names that offset.
 */

import type { Limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { required } from '#actors/util/invariant.ts'
import { withoutDeployFields } from '../commit/command-fields.ts'
import type { Chooser, Extension, Steps } from '../commit/extension.ts'
import { forward, takeNextPending } from '../commit/filler.ts'
import { ENDED, failWithUnknownOutcome } from '../commit/lost-commits.ts'
import type { CommandSources } from '../inbox/command-sources.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { type PoisonLetters, poisonError } from './poison-letters.ts'
import { PoisonLock } from './poison-lock.ts'

export interface DetectorOptions extends Pick<ShardOptions, 'journal' | 'limits' | 'wasKilled'> {
  /** Serializes poison detection among the shards of a process. Absent for a single shard. */
  readonly poisonLock?: PoisonLock
}

interface Progress {
  /** How many more arrivals are marked before their step. After those, the shard runs normally. */
  admissionsLeft: number
  /** Number of commands at the front of the pending list that must be stepped one by one. */
  suspects: number
  /**
   * Whether the next commands to step are marked: the first suspect, or without suspects all pending ones.
   */
  isMarked: boolean
  /** The deliveries that wait for a reply. The key is the marked command, because two commands may share an id. */
  readonly deliveries: Map<Command, Delivery>
}

export class PoisonDetector implements Extension, Chooser {
  readonly chooser: Chooser = this
  readonly #limits: Limits
  readonly #lock: PoisonLock
  readonly #letters: PoisonLetters
  #progress: Progress
  /** The progress to restore if the detector's last commit fails. No other commit is sent meanwhile. */
  #progressBefore: Progress | undefined

  /** Creates a detector if the previous process was killed, or left marked commands among `pending`. */
  static ifNeeded(
    options: DetectorOptions,
    pending: readonly Command[],
    letters: PoisonLetters,
  ): PoisonDetector | undefined {
    const suspects = pending.some(isMarked) ? pending : []
    const wasKilled = options.wasKilled ?? options.journal.wasKilled
    return wasKilled || suspects.length > 0 ? new PoisonDetector(options, suspects, letters) : undefined
  }

  private constructor(
    { limits, poisonLock = new PoisonLock() }: DetectorOptions,
    suspects: readonly Command[],
    letters: PoisonLetters,
  ) {
    this.#limits = limits
    this.#lock = poisonLock
    this.#letters = letters
    this.#progress = {
      admissionsLeft: limits.commitCommandsMax,
      suspects: suspects.length,
      isMarked: false,
      deliveries: new Map(),
    }
    if (suspects.length > 0) poisonLock.suspect(this)
    // If one more crash would make the first suspect a dead letter, no activity may begin until its step is over.
    const isLastAttemptNext = suspects[0]?.attempts === limits.poisonAttemptsMax - 1
    if (isLastAttemptNext) poisonLock.beginLastAttempt(this)
  }

  get isActive(): boolean {
    return this.#progress.admissionsLeft > 0 || this.hasMarkedCommands
  }

  /** Whether a crash at this moment would count against a pending command. */
  get hasMarkedCommands(): boolean {
    return this.#progress.suspects > 0 || this.#progress.isMarked
  }

  /** Whether the detector is active, or its last commit is still being written. */
  get isUnfinished(): boolean {
    return this.isActive || this.#progressBefore !== undefined
  }

  /** Whether another shard holds the poison lock. If so, `wake` is called when it is released. */
  isBlocked(wake: () => void): boolean {
    return this.isActive && !this.#lock.mayProceed(this, wake)
  }

  /** Fills a new commit, which either marks commands or steps marked ones. It must be sent at once. */
  fill(stepper: Steps, sources: CommandSources): void {
    this.#lock.take(this)
    this.#progressBefore = { ...this.#progress, deliveries: new Map(this.#progress.deliveries) }
    if (this.#progress.suspects > 0) this.#stepSuspect(stepper)
    else if (this.#progress.isMarked) this.#stepMarked(stepper)
    else this.#admit(stepper, sources)
  }

  committed(): void {
    if (this.#progressBefore === undefined) return
    // The commit has stepped marked commands, and the process has survived them.
    if (this.#progressBefore.isMarked) this.#lock.endLastAttempt(this)
    this.#progressBefore = undefined
    if (this.#progress.suspects === 0 && !this.#progress.isMarked) this.#lock.over(this)
  }

  rolledBack(): void {
    this.#progress = this.#progressBefore ?? this.#progress
    this.#progressBefore = undefined
  }

  stop(): void {
    failWithUnknownOutcome(this.waiting, ENDED)
    this.#lock.over(this)
  }

  /** Deliveries of admitted commands that have no reply yet. */
  get waiting(): readonly Delivery[] {
    return [
      ...new Set([
        ...(this.#progressBefore?.deliveries.values() ?? []),
        ...this.#progress.deliveries.values(),
      ]),
    ]
  }

  /** Commits commands as pending, marked, before any of them is stepped. */
  #admit(stepper: Steps, sources: CommandSources): void {
    const { open } = stepper
    const { pending, taken } = open
    const { commitCommandsMax, pendingBytesMax, soloCommandsMax } = this.#limits
    while (pending.size < commitCommandsMax && pending.bytes < pendingBytesMax / 2) {
      const next = sources.take()
      if (next === undefined) break
      taken.push(next)
      pending.push(next.command)
    }
    if (pending.size === 0) return
    this.#progress.admissionsLeft -= pending.size
    clearPending(stepper)
    for (const { delivery } of taken) if (delivery !== undefined) open.consume(delivery)
    // Two kinds of commands need no mark yet. The event of a custom action is forwarded, and admitted with
    // the next commit. A held command is not stepped, so it cannot crash the process.
    const admitted = taken.filter(
      item => !forward(stepper.open, item) && !stepper.stopOnArrival(item.command, item.delivery),
    )

    // The commands that were pending before the crash may have caused it too.
    const commands = open.base.pending.map(command => this.#mark(command))
    for (const { command, delivery } of admitted) {
      if (delivery?.refusal !== undefined) continue
      // Note in the command that nobody waits, since another process may step it without the delivery.
      const stored = delivery?.wantsNoReply === true ? { ...command, unheard: true as const } : command
      const timed = open.withStoredTime(stored, stepper.storedTime(command, delivery))
      commands.push(this.#mark(timed, delivery && withoutOffset(delivery)))
    }

    const [head] = commands
    if (head !== undefined && commands.length <= soloCommandsMax) {
      // Few commands are stepped alone at once. The first gets its mark for that step in this commit.
      this.#progress.suspects = commands.length
      commands[0] = this.#mark(head)
    }
    this.#progress.isMarked = head !== undefined
    pending.replace([...commands, ...pending.toArray()])

    for (const { command, delivery } of admitted) {
      if (delivery?.refusal !== undefined) {
        // A refused command is never stepped, so it cannot crash. Refuse it now: the next process would not know why.
        stepper.reject(delivery, delivery.refusal)
      } else {
        // Count lost attempts now, so that a result still matches the record's attempt if it crashes the process.
        stepper.prepare(command)
      }
    }
  }

  /**
   * Steps the marked commands together. Those that do not fit into the commit stay pending, ahead of newly sent ones.
   */
  #stepMarked(stepper: Steps): void {
    const { open } = stepper
    clearPending(stepper)
    let count = 0
    for (const command of open.base.pending) {
      if (open.isFull) break
      stepper.take(command, this.#takeDelivery(command))
      count++
    }
    const rest = open.base.pending.slice(count)
    this.#progress.isMarked = rest.some(isMarked)
    if (rest.length === 0) while (takeNextPending(stepper, this.#limits.commitCommandsMax));
    else open.pending.replace([...rest, ...open.pending.toArray()])
  }

  /** Fills a commit that deals with the first suspect alone. */
  #stepSuspect(stepper: Steps): void {
    const { open } = stepper
    const progress = this.#progress
    open.changesPending = true
    const [first, ...rest] = open.base.pending
    const head = required(first, 'suspects are pending')
    if (!progress.isMarked && !this.#isExhausted(head)) {
      // The mark must be durable before the step begins, so this commit holds nothing else.
      progress.isMarked = true
      return open.pending.replace([this.#mark(head), ...rest])
    }

    // A step may take pending commands (stored-input/tree-timers.ts), but no other suspect.
    const others = rest.splice(0, progress.suspects - 1)
    open.pending.replace(rest)
    const collected = stepper.collectReleased()
    // A command admitted by an earlier process has no delivery here.
    const delivery = this.#takeDelivery(head)
    if (progress.isMarked) stepper.take(head, delivery)
    else {
      // The suspect has used up its attempts.
      stepper.abandon(head, poisonError(head))
      this.#letters.forget()
    }

    // Commands that the actor has held are suspects too. No client waits for them.
    const suspects = collected.released.map((command): Command => ({ ...command, unheard: true }))
    if (collected.isPostponed) {
      // The suspect has only reopened its actor, and is stepped again after the held commands. One of those may have
      // caused the earlier crashes, so the suspect's count starts again.
      const { attempts: _, ...postponed } = withoutDeployFields(head)
      suspects.push(postponed)
      if (delivery !== undefined) progress.deliveries.set(postponed, delivery)
    }
    progress.suspects += suspects.length - 1

    // The same commit marks the next suspect, unless that one is to be abandoned.
    const pending = [...suspects, ...others, ...open.pending.toArray()]
    const [next] = pending
    progress.isMarked = progress.suspects > 0 && next !== undefined && !this.#isExhausted(next)
    if (progress.isMarked && next !== undefined) pending[0] = this.#mark(next)
    open.pending.replace(pending)
  }

  /** Returns a copy of the command with one more attempt counted, and moves the delivery to that copy. */
  #mark(command: Command, delivery = this.#takeDelivery(command)): Command {
    const marked = { ...command, attempts: (command.attempts ?? 0) + 1 }
    if (delivery !== undefined) this.#progress.deliveries.set(marked, delivery)
    return marked
  }

  #takeDelivery(command: Command): Delivery | undefined {
    const delivery = this.#progress.deliveries.get(command)
    this.#progress.deliveries.delete(command)
    return delivery
  }

  #isExhausted(command: Command): boolean {
    return (command.attempts ?? 0) >= this.#limits.poisonAttemptsMax
  }
}

/** Empties the commit's pending list. The detector then puts back the commands that stay pending. */
function clearPending({ open }: Steps): void {
  open.pending.replace([])
  open.sizeMax = open.options.limits.commitCommandsMax
  open.changesPending = true
}

/**
 * Removes the offset of a delivery that is consumed already. Committing it again would rewind the shard's next owner.
 */
function withoutOffset({ inboxPosition: _, ...delivery }: Delivery): Delivery {
  return delivery
}

function isMarked({ attempts }: Command): boolean {
  return attempts !== undefined
}
