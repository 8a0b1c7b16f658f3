/** Counts the outcomes of a commit's commands while they are stepped, and how late its timers were. */
import { typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { ActorInstance, StepResult } from '../engine/index.ts'
import { ActorDurations } from './actor-durations.ts'

export interface CommandCount {
  /** From the address; there may be no definition for it. */
  readonly type: string
  readonly kind: Command['kind']
  readonly outcome: string
  count: number
}

export class StepCounts {
  readonly #counts = new Map<string, CommandCount>()
  /** How late each timer fired, in its actor's own time. */
  readonly lateMs: number[] = []
  /** When the timer was due that is being stepped. */
  #dueAt: number | undefined
  /** For each workflow that has ended with events that it had not received. */
  readonly unreceived: { readonly type: string; readonly count: number }[] = []
  /** The type of each root actor that has ended with an error. */
  readonly failed: string[] = []
  readonly durations = new ActorDurations()
  /** The receiver's type for each message that it could not take. */
  readonly lost: string[] = []
  /** The receiver's type for each early event that it has neither taken nor deferred. */
  readonly early: string[] = []
  #hadFailed = false
  total = 0

  get commands(): Iterable<CommandCount> {
    return this.#counts.values()
  }

  /** Called before the step, since the timer is no longer in the record after it. */
  noteBefore(command: Command, before: ActorInstance | undefined): void {
    this.durations.noteBefore(before?.record)
    this.#hadFailed = before?.record.status === 'error'
    this.#dueAt =
      command.kind === 'timer'
        ? before?.record.timers.find(timer => timer.number === command.timer)?.dueAt
        : undefined
  }

  note(command: Command, stepResult: StepResult): void {
    const outcome = stepResult.kind === 'applied' ? stepResult.entry.outcome : stepResult.kind
    this.total++
    this.#count(command, outcome)
    if (stepResult.kind === 'applied') this.durations.note(stepResult.instance.record)
    if ('isEarly' in stepResult) this.early.push(typeOf(command.target))
    if ('isLost' in stepResult) this.lost.push(typeOf(command.target))
    if (stepResult.kind === 'applied' && stepResult.unreceivedCount)
      this.unreceived.push({ type: typeOf(command.target), count: stepResult.unreceivedCount })
    if (stepResult.kind === 'applied' && stepResult.instance.record.status === 'error') {
      const { child, incarnation, position } = stepResult.instance.record
      // A failed root is counted once, although it may get further entries. If this entry has started it (`incarnation
      // === position`), an earlier failure was that of the previous actor at the address.
      if (child === undefined && (!this.#hadFailed || incarnation === position))
        this.failed.push(typeOf(command.target))
    }
    // A timer whose step has failed before is parked and has no due time any more.
    if (stepResult.kind !== 'applied' || this.#dueAt === undefined || !Number.isFinite(this.#dueAt)) return
    this.lateMs.push(stepResult.entry.at - this.#dueAt)
    this.#dueAt = undefined
  }

  #count({ target, kind }: Command, outcome: string): void {
    // The type as the address spells it. It is decoded (`typeOf`) only once for each key.
    const token = target.slice(0, target.indexOf('/'))
    const key = `${token} ${kind} ${outcome}`
    const known = this.#counts.get(key)
    if (known !== undefined) known.count++
    else this.#counts.set(key, { type: typeOf(target), kind, outcome, count: 1 })
  }
}
