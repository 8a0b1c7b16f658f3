/**
 * Keeps callers from waiting for a task of `begin` that has failed. While no code has seen its error, nothing has taken over from
 * it, so a caller makes the code that began it fail now. If the run goes on, the task's calls without a reply are rejected. If the run
 * ends, they fail with it, and a retry can resume them.
 *
 * What a task would have done later is unknown. So when the workflow is idle, the calls that its code might have served are rejected
 * too: the one that it was begun for, and those of types that no code has waited for.
 *
 * Deterministic: that is decided when all branches wait. What affects the code is recorded as an outcome, since a replay does not know
 * the mailbox.
 */
import { toErrorValue } from '../../actors/codec/codec.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { type BackgroundTask, RUNNING } from './branch.js'
import type { Waits } from './waits.js'

interface FailedTask {
  readonly task: BackgroundTask
  readonly error: unknown
}

export class FailedTasks {
  readonly #waits: Waits
  /** Those that may yet leave a caller waiting, by the order in which they failed. */
  readonly #open = new Map<number, FailedTask>()
  /** Those with code, by the order in which they failed, until their errors are seen. */
  readonly #withCode = new Set<FailedTask>()
  #count = 0

  constructor(waits: Waits) {
    this.#waits = waits
  }

  add(task: BackgroundTask, error: unknown): void {
    const failed = { task, error }
    this.#open.set(this.#count++, failed)
    if (task.hasCode) this.#withCode.add(failed)
    for (const type of task.types) task.owner.task?.types.add(type)
  }

  /** Whether a call of that type is one for a failed task. */
  received(type: string): boolean {
    return [...this.#open.values()].some(({ task }) => mayFailOwner(task) && task.types.has(type))
  }

  /** The number of the first task that leaves a caller waiting. */
  next(): number | undefined {
    for (const [number, { task }] of this.#open) {
      const isCalled = mayFailOwner(task) && this.#waits.hasCallOf(task.types)
      if (isCalled || this.#callsOf(task).length > 0) return number
      const mayGetCaller = task.types.size > 0 || this.#waits.isUnanswered(task.servedEvent)
      if (!task.isUnseen || !mayGetCaller) this.#open.delete(number)
    }
    return undefined
  }

  /** Returns the task if the code that began it has to fail. Otherwise rejects its calls. */
  settle(number: number): BackgroundTask | undefined {
    const failed = this.#open.get(number)
    // Changed code may replay without that failure.
    if (failed === undefined) return undefined
    const { task, error } = failed
    const calls = this.#callsOf(task)
    // Code that has passed its own call to the task goes on serving others.
    const isOwnersCall = calls.length === 1 && calls[0] === task.servedEvent
    if (mayFailOwner(task) && !isOwnersCall) return task
    for (const event of calls) this.#waits.reject(event, toErrorValue(error))
    return undefined
  }

  /** Whether the mailbox has a call that only a failed task might have received. */
  get hasStrayCall(): boolean {
    return this.#suspect() !== undefined && this.#waits.hasUnexpectedCall
  }

  /** Rejects the oldest such call. Returns whether there was one. */
  rejectStrayCall(): boolean {
    const failed = this.#suspect()
    return failed !== undefined && this.#waits.rejectUnexpectedCall(failed.error)
  }

  /** While the workflow is idle: the first task with code whose error is unseen. */
  #suspect(): FailedTask | undefined {
    if (!this.#waits.isIdle) return undefined
    for (const failed of this.#withCode) {
      if (failed.task.isUnseen) return failed
      this.#withCode.delete(failed)
    }
    return undefined
  }

  /** Those that it has received, and the one that it was begun for if nothing else is left to reply. */
  #callsOf(task: BackgroundTask): readonly ActorEvent[] {
    const { calls, servedEvent, isUnseen } = task
    const isLeft = isUnseen && this.#waits.isUnanswered(servedEvent) && this.#isLeft(task, servedEvent)
    return (isLeft ? [...calls, servedEvent] : calls).filter(event => this.#waits.isUnanswered(event))
  }

  /** Whether the workflow is idle or waits for the next call of that type, and no other task that was begun for this one runs. */
  #isLeft(task: BackgroundTask, call: ActorEvent): boolean {
    const hasMovedOn = task.begunFor === call && this.#waits.pending.receiverOf(call.type) !== undefined
    return (hasMovedOn || (task.hasCode && this.#waits.isIdle)) && !isServedBeside(task, call)
  }
}

/** Looks beside the task, and beside those above it, up to the code that has received the call. */
function isServedBeside(task: BackgroundTask, call: ActorEvent): boolean {
  const { tasks = [], task: above } = task.owner
  for (const other of tasks)
    if (other !== task && other.servedEvent === call && other.result === undefined) return true
  return task.begunFor === undefined && above !== undefined && isServedBeside(above, call)
}

function mayFailOwner({ isUnseen, owner }: BackgroundTask): boolean {
  return isUnseen && owner.state === RUNNING && !owner.isShielded
}
