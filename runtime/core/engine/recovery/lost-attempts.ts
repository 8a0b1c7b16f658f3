/**
 * Tracks the attempts that were lost in crashes, until each actor has counted them in its record.
 *
 * Suppose a process dies at position 900 while the charges of 10,000 orders are running. Each charge must run again as
 * its next attempt, but an entry for every order would be too costly:
 * 1. The next process scans the orders by address (pending-work-scan.ts). It commits one **mark** (`Loss`), which says
 *    that the attempts up to position 900 are lost, for all addresses up to the last one that the scan has read.
 * 2. Once the mark is durable, those charges run again. `counted` shows each record as if it had counted its loss.
 * 3. Before an order's next command, the operation `recover` counts the loss in its record, with an ordinary entry.
 *
 * Invariants:
 * - An attempt begins only after the loss of its predecessor is durable: the mark holds the last address whose attempts
 *   may begin.
 * - A loss counts exactly once for each affected actor, however many crashes follow, and for no other actor.
 * - A record changes only by its entries, so a mark affects it only through `recover`.
 * - An orderly stop loses nothing. It is recorded as a mark that covers no actors, at the last position. The next
 *   process must remove that mark before it begins an attempt. A paused shard writes it too (shard-pause.ts).
 */

import { limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, InvocationToken, OperatorCommand } from '#actors/model/command.ts'
import type { Commit, Loss } from '#actors/model/commit.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { type ActorRecord, firstPosition, type Invocation, type Task } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { currentTask } from '../step/apply-result.ts'
import { isHere } from '../step/calls/attempt-operations.ts'
import { type ActorWork, policyOf, withLosses } from '../step/calls/crash-counts.ts'
import { ownOperation } from '../step/own-operation.ts'

type LossesDeps = Pick<ShardOptions, 'journal' | 'limits' | 'wasStoppedCleanly' | 'format'>

/** Greater than any address. */
const LAST_ADDRESS: Address = '\uffff'
/** Less than any address. */
const NO_ADDRESS: Address = ''

/**
 * Returns the marks for a commit that is written without a runtime. The mark of an orderly stop moves forward
 * by the number of new entries, so that it stays valid.
 */
export function lossesAfter(journal: LossesDeps['journal'], entries: number): readonly Loss[] {
  const { position } = journal
  return journal
    .losses()
    .map(loss =>
      loss.to === NO_ADDRESS && loss.until === position ? { ...loss, until: position + entries } : loss,
    )
}

/** Whether no attempt was running at the journal's last commit, as after a stop or during a pause. */
export function endsOrderly(journal: LossesDeps['journal']): boolean {
  return new LostAttempts({ journal, limits }).until === 0
}

/** Whether the next owner of that journal counts no attempt as lost. */
export function losesNoAttempt(journal: LossesDeps['journal']): boolean {
  const lostAttempts = new LostAttempts({ journal, limits })
  if (lostAttempts.isOver) return true
  const cursor = journal.pendingWork()
  const next = () => cursor.next(limits.dueActorsPageMax)
  for (let page = next(); page.length > 0; page = next())
    if (page.some(({ record, stale }) => stale !== undefined || lostAttempts.mayHaveLost(record)))
      return false
  return true
}

/** The mark of an orderly stop after the entry at that position. */
export function orderlyStopAt(position: number): Loss {
  return { until: position, to: NO_ADDRESS }
}

export class LostAttempts implements Extension {
  /** Attempts begun up to this position were lost with the previous process. It is 0 if none was lost. */
  readonly until: number
  /** Marks of earlier processes, oldest first. */
  #earlier: readonly Loss[]
  /**
   * The last address that this process's mark covers, as requested and as durable. Attempts may begin up to the latter.
   */
  #wanted: Address | undefined
  #durable: Address | undefined
  /** The address up to which attempts have begun. */
  #begun: Address = ''
  /** The values that the commit being written contains. */
  #offered: { readonly to: Address | undefined; readonly isCleanStop: boolean } | undefined
  /** The earlier marks before some were removed, until the removal is durable. */
  #dropping: readonly Loss[] | undefined
  /** Whether the marks have changed since they were last put into a commit. */
  #isChanged: boolean
  /** Whether the journal contains the mark of an orderly stop at its last position. */
  #isCleanStop: boolean
  /** Whether the mark of an orderly stop is requested. */
  #isLeaving = false
  /** Whether attempts wait to begin (`arrive`), so that the mark of an orderly stop must be removed. */
  #isArriving = false
  /** Results that an earlier process received but did not step. Their attempts are not lost. */
  readonly #inherited: ReadonlySet<string>
  /** The names of the attempts that the inherited results have ended. */
  readonly #ended: ReadonlySet<string>

  /** Actors that have stepped an inherited result before counting their other losses. */
  readonly #passed = new Set<Address>()

  /** The most marks that may be stored at once. */
  readonly #max: number
  readonly #format: () => number

  /**
   * @param wasStoppedCleanly whether the previous owner stopped in an orderly way, so that nothing was lost and its
   * attempts continue there.
   */
  constructor({ journal, limits, wasStoppedCleanly, format = () => CURRENT_FORMAT }: LossesDeps) {
    this.#max = limits.lossesMax
    this.#format = format
    const losses = journal.losses()
    // A mark that covers no address is that of an orderly stop. It counts only if no entry has followed it.
    const left = losses.find(({ to }) => to === NO_ADDRESS)
    this.#isCleanStop = left?.until === journal.position
    this.until = wasStoppedCleanly === true || this.#isCleanStop ? 0 : journal.position
    this.#earlier = losses.filter(loss => loss !== left)
    // The mark of the orderly stop is obsolete after any commit, which therefore removes it.
    this.#isChanged = left !== undefined
    const results = journal.pending().filter(command => command.kind === 'result')
    this.#inherited = new Set(results.map(result => `${result.target} ${result.commandId}`))
    this.#ended = new Set(results.map(({ target, token }) => attemptOf(target, token)))
  }

  /** Whether all losses have been counted. */
  get isOver(): boolean {
    return this.until === 0 && this.#earlier.length === 0
  }

  /** How many losses of an invocation's attempts are not yet counted in the actor's record. */
  times(record: Pick<ActorRecord, 'address'>, invocation: Pick<Invocation, 'position'>): number {
    const own = invocation.position <= this.until ? 1 : 0
    return own + this.needed(record, invocation).length
  }

  /** Whether any invocation is older than a loss. */
  #concerns(record: ActorRecord): boolean {
    return this.times(record, { position: firstPosition(record.invocations) }) > 0
  }

  /** Whether the actor has losses to count. */
  hasLosses(actor: ActorWork): boolean {
    const { record } = actor
    if (record.status !== 'active' || !this.#concerns(record)) return false
    return itemsOf(record.invocations).some(
      invocation => this.times(record, invocation) > 0 && policyOf(actor, invocation) !== undefined,
    )
  }

  /** Whether counting the losses may change a task of the record. Needs no code of its actor. */
  mayHaveLost(record: ActorRecord): boolean {
    return itemsOf(record.invocations).some(
      invocation => this.times(record, invocation) > 0 && itemsOf(invocation.tasks).some(isHere),
    )
  }

  /** Names of the actor's activities that were running when the previous process ended. */
  lostWith({ record, binding }: ActorWork): readonly string[] {
    return itemsOf(record.invocations)
      .filter(({ position, tasks }) => position <= this.until && itemsOf(tasks).some(isHere))
      .filter(invocation => policyOf({ record, binding }, invocation) !== undefined)
      .map(({ src }) => `${record.address} ${src}`)
  }

  beforeStep(command: Command, open: OpenCommit): Command | undefined {
    const actor = this.isOver ? undefined : open.tryActor(command.target)
    return actor && this.before(command, actor)
  }

  /**
   * Returns the operation `recover` that the actor must get before the command, or undefined if it has nothing to
   * count. An inherited result goes first, since its attempt would otherwise count as lost. The actor then gets
   * `recover` after that result is committed (`takePassed`).
   */
  before(command: Command, actor: ActorWork): OperatorCommand | undefined {
    if (!this.hasLosses(actor) || this.#isOwn(command)) return undefined
    if (!this.#isOutcomeOf(command, actor)) return this.operation(actor.record)
    this.#passed.add(command.target)
    return undefined
  }

  /** Whether a result was stepped before the actor's other losses were counted; resets the flag. */
  takePassed(address: Address): boolean {
    return this.#passed.delete(address)
  }

  /** Makes the operation `recover`, by which the actor counts all of its losses. */
  operation(record: ActorRecord): OperatorCommand {
    const position = firstPosition(record.invocations)
    // `lost` has one position for each crash that the actor has not counted, oldest first. The operation has the newest
    // in `until`, and the others in `earlier`.
    const lost = this.needed(record, { position }).map(loss => loss.until)
    if (position <= this.until) lost.push(this.until)
    const until = lost.pop() ?? 0
    const order = { type: 'recover', until, ...(lost.length === 0 ? {} : { earlier: lost }) } as const
    return ownOperation(record.address, `recover.${until}`, order)
  }

  /** Whether the command is itself the operation `recover` for the last crash. */
  #isOwn(command: Command): boolean {
    return (
      command.kind === 'operator' && command.order.type === 'recover' && command.order.until === this.until
    )
  }

  /** Whether the command is the outcome of an attempt that would otherwise be counted as lost. */
  #isOutcomeOf(command: Command, { record }: ActorWork): boolean {
    if (command.kind !== 'result' || !this.#inherited.has(`${command.target} ${command.commandId}`))
      return false
    return currentTask(record.invocations, command.token) !== undefined
  }

  /** The actor with its losses counted. Leaves out the invocations whose attempts may not begin yet. */
  counted(actor: ActorWork): ActorWork {
    const { record, binding } = actor
    if (this.isOver || !this.#concerns(record)) return actor
    // Once the scan has reached the actor, its lost attempts may run again. Until then, only the invocations that began
    // after the crashes are shown.
    if (record.address <= this.#begun)
      return withLosses(this.#withoutEnded(actor), this.#format(), invocation =>
        this.times(record, invocation),
      )
    const invocations = itemsOf(record.invocations).filter(invocation => this.times(record, invocation) === 0)
    return { record: { ...record, invocations }, binding }
  }

  /**
   * Returns the actor with the tasks parked whose results are pending. Such an attempt is not lost, and its successor
   * must not begin before the result is stepped.
   */
  #withoutEnded({ record, binding }: ActorWork): ActorWork {
    if (this.#ended.size === 0) return { record, binding }
    const { address, incarnation } = record
    const invocations = itemsOf(record.invocations).map(invocation => {
      const { epoch } = invocation
      if (this.times(record, invocation) === 0) return invocation
      const tasks = itemsOf(invocation.tasks).map((stored, task): Task => {
        const { attempt } = stored
        const isEnded = this.#ended.has(attemptOf(address, { incarnation, epoch, task, attempt }))
        return isEnded && (stored.state === 'ready' || stored.state === 'started')
          ? { ...stored, state: 'parked' }
          : stored
      })
      return { ...invocation, tasks }
    })
    return { record: { ...record, invocations }, binding }
  }

  /** Requests that the attempts of all actors up to this address may begin again. */
  reach(to: Address): void {
    if (this.#wanted === LAST_ADDRESS) return
    this.#wanted = to
    this.#isChanged = true
  }

  /**
   * Before this process gives up the shard: records its losses for all actors that have not counted them, for the next
   * owner.
   */
  markAll(): void {
    if (this.until > 0) this.reach(LAST_ADDRESS)
  }

  /** Records an orderly stop: none of the running attempts is lost. The mark holds for the next commit only. */
  leave(): void {
    this.#isLeaving = true
    this.#isChanged = true
  }

  /** Withdraws `leave`. */
  stay(): void {
    this.#isChanged ||= this.#isLeaving
    this.#isLeaving = false
  }

  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** Whether the mark that `leave` has requested is durable. */
  get hasLeft(): boolean {
    // The last test excludes a mark that the commit being written removes again.
    return this.#isLeaving && this.#isCleanStop && this.#offered?.isCleanStop !== false
  }

  /**
   * Returns whether attempts may begin. They may not while the journal has the mark of an orderly stop, so this also
   * requests the commit that removes that mark.
   */
  arrive(): boolean {
    this.#isArriving = true
    return !this.#isCleanStop && this.#offered?.isCleanStop !== true
  }

  /** The last address that this process's durable mark covers. Attempts may begin up to there. */
  get reached(): Address | undefined {
    return this.#durable
  }

  /** Notes that the scan has dispatched the actors up to this address, so that `counted` includes their attempts. */
  begin(to: Address): void {
    this.#begun = to
  }

  /**
   * Whether this process records the losses by a mark. It does not if the previous process lost nothing, or
   * if repeated crashes during the scan have used up the allowed marks. Each actor must then count its losses
   * before its attempts begin.
   */
  get isMarking(): boolean {
    return this.until > 0 && this.#earlier.length < this.#max
  }

  /**
   * Whether the invocation depends on the oldest mark, which must be removed to make space for that of the next start.
   */
  needsOldest(record: ActorRecord, invocation: Invocation): boolean {
    // The 1 stands for this process's own mark.
    if (this.#earlier.length + 1 < this.#max) return false
    return this.needed(record, invocation).includes(this.#earlier[0]!)
  }

  /** Removes the earlier marks that no record depends on. */
  drop(needed: ReadonlySet<Loss>): void {
    if (this.#earlier.every(loss => needed.has(loss))) return
    this.#dropping ??= this.#earlier
    this.#earlier = this.#earlier.filter(loss => needed.has(loss))
    this.#isChanged = true
  }

  /** The earlier marks that apply to an invocation. */
  needed(
    { address }: Pick<ActorRecord, 'address'>,
    { position }: Pick<Invocation, 'position'>,
  ): readonly Loss[] {
    if (this.#earlier.length === 0) return this.#earlier
    return this.#earlier.filter(loss => appliesTo(loss, address, position))
  }

  /** Whether a commit is needed to store the marks, even without entries. */
  get wantsCommit(): boolean {
    if (this.#offered !== undefined) return false
    if (this.#wanted !== this.#durable) return true
    // The mark of an orderly stop must be added for `leave`, or be removed for `arrive`.
    return (this.#isArriving || this.#isLeaving) && this.#isCleanStop !== this.#isLeaving
  }

  beforeCommit(open: OpenCommit): void {
    open.losses = this.offer(open.position).losses
  }

  /** The marks to store with the next commit. @param position of its last entry */
  offer(position: number): Pick<Commit, 'losses'> {
    if (!this.#isChanged || this.#offered !== undefined) return {}
    this.#isChanged = false
    const to = this.#wanted
    const isCleanStop = this.#isLeaving
    this.#offered = { to, isCleanStop }
    const losses = [...this.#earlier]
    if (to !== undefined) losses.push({ until: this.until, to })
    if (isCleanStop) losses.push(orderlyStopAt(position))
    return { losses }
  }

  committed(): void {
    if (this.#offered === undefined) return
    this.#durable = this.#offered.to
    this.#isCleanStop = this.#offered.isCleanStop
    this.#offered = undefined
    this.#dropping = undefined
  }

  /**
   * The commit failed: its marks are offered again, and removed ones are kept until their removal is requested again.
   */
  rolledBack(): void {
    if (this.#offered === undefined) return
    this.#offered = undefined
    this.#earlier = this.#dropping ?? this.#earlier
    this.#dropping = undefined
    this.#isChanged = true
  }
}

function attemptOf(
  address: Address,
  { incarnation, epoch, task, attempt }: Pick<InvocationToken, 'incarnation' | 'epoch' | 'task' | 'attempt'>,
): string {
  return `${address} ${incarnation}.${epoch}.${task}.${attempt}`
}

function appliesTo({ until, to }: Loss, address: Address, position: number): boolean {
  return position <= until && address <= to
}
