/**
 * Keeps callers from waiting for a task of `begin` that has failed. Its calls without a reply are rejected with its error. While no
 * code has seen that error, nothing has taken over from the task: so a caller also makes the code that began it fail now.
 *
 * Deterministic: that is decided when all branches wait, and recorded as an outcome, since a replay does not know the mailbox.
 */
import { toErrorValue } from '../../actors/codec/codec.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { required } from '../../actors/util/invariant.js'
import type { BackgroundTask } from './branch.js'
import type { Waits } from './waits.js'

interface FailedTask {
  readonly task: BackgroundTask
  readonly error: unknown
}

export class FailedTasks {
  readonly #waits: Waits
  /** Those that may yet leave a caller waiting, by the order in which they failed. */
  readonly #open = new Map<number, FailedTask>()
  #count = 0

  constructor(waits: Waits) {
    this.#waits = waits
  }

  add(task: BackgroundTask, error: unknown): void {
    this.#open.set(this.#count++, { task, error })
    for (const type of task.types) task.owner.task?.types.add(type)
  }

  /** Whether a call of that type is one for a failed task. */
  received(type: string): boolean {
    return [...this.#open.values()].some(({ task }) => task.isUnseen && task.types.has(type))
  }

  /** The number of the first task that leaves a caller waiting. */
  next(): number | undefined {
    for (const [number, { task }] of this.#open) {
      const isCalled = task.isUnseen && this.#waits.hasCallOf(task.types)
      if (isCalled || this.#callsOf(task).length > 0) return number
      if (!task.isUnseen) this.#open.delete(number)
    }
    return undefined
  }

  /** Rejects the calls of a task. Returns the task if the code that began it has to fail. */
  settle(number: number): BackgroundTask | undefined {
    // Changed code may replay without that failure.
    if (!this.#open.has(number)) return undefined
    const { task, error } = required(this.#open.get(number), 'a task is settled while it is open')
    const calls = this.#callsOf(task)
    for (const event of calls) this.#waits.reject(event, toErrorValue(error))
    // The code that passed its own call to the task goes on serving others.
    if (calls.length === 1 && calls[0] === task.begunFor) return undefined
    this.#open.delete(number)
    return task.isUnseen ? task : undefined
  }

  /** Those that it has received, and the one that it was begun for if the code has moved on to the next of its kind. */
  #callsOf({ calls, begunFor, isUnseen }: BackgroundTask): readonly ActorEvent[] {
    const hasMovedOn = begunFor && isUnseen && this.#waits.pending.receiverOf(begunFor.type) !== undefined
    return (hasMovedOn ? [...calls, begunFor] : calls).filter(event => this.#waits.isUnanswered(event))
  }
}
