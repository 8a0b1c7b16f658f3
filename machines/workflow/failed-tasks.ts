/**
 * Keeps callers from waiting for a task of `begin` that has failed. While no code has seen its error, nothing has taken over from
 * it, so a caller makes the code that began it fail now. If the run goes on, the task's calls without a reply are rejected. If the run
 * ends, they fail with it, and a retry can resume them.
 *
 * Other calls are left alone, even while the workflow is idle: the rest of its code may serve them later. That includes the calls
 * for a task that has failed before its first `receive`, since their types are not known.
 *
 * Deterministic: that is decided when all branches wait, and recorded as an outcome, since a replay does not know the mailbox.
 */
import { toErrorValue } from '#actors/codec/codec.js'
import type { ActorEvent } from '#actors/model/command.js'
import type { TaskFailure } from '#actors/model/logic.js'
import { defined } from '#actors/util/defined.js'
import { type BackgroundTask, type Branch, RUNNING } from './branch.js'
import type { Waits } from './waits.js'

interface FailedTask {
  readonly task: BackgroundTask
  readonly error: unknown
}

export class FailedTasks {
  readonly #waits: Waits
  /** Those that may yet leave a caller waiting, by the order in which they failed. */
  readonly #open = new Map<number, FailedTask>()
  /** Those whose errors may be unseen, in the same order. */
  readonly #failures = new Map<BackgroundTask, TaskFailure>()
  #count = 0

  constructor(waits: Waits) {
    this.#waits = waits
  }

  /** The oldest failure that no code has seen. */
  get unseen(): TaskFailure | undefined {
    for (const [task, failure] of this.#failures) {
      if (task.isUnseen) return failure
      this.#failures.delete(task)
    }
    return undefined
  }

  add(task: BackgroundTask, error: unknown, at: number): void {
    const { name, message, code } = toErrorValue(error)
    this.#failures.set(task, { name, message, at, ...defined({ code }) })
    this.#open.set(this.#count++, { task, error })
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
      const mayGetCaller = task.types.size > 0 || this.#waits.isUnanswered(task.begunFor)
      if (!task.isUnseen || !mayGetCaller) this.#open.delete(number)
    }
    return undefined
  }

  /** Returns the task if the code that began it has to fail. Otherwise rejects its calls. */
  handle(number: number): BackgroundTask | undefined {
    const failed = this.#open.get(number)
    // Changed code may replay without that failure.
    if (failed === undefined) return undefined
    const { task, error } = failed
    const calls = this.#callsOf(task)
    // Code that has passed its own call to the task goes on serving others.
    const isOwnersCall = calls.length === 1 && calls[0] === task.begunFor
    if (mayFailOwner(task) && !isOwnersCall) return task
    for (const event of calls) this.#waits.reject(event, toErrorValue(error))
    return undefined
  }

  /** Those that it has received, and the one that it was begun for if nothing else is left to reply. */
  #callsOf({ calls, begunFor, isUnseen, owner }: BackgroundTask): readonly ActorEvent[] {
    const isLeft = isUnseen && this.#waits.isUnanswered(begunFor) && this.#hasMovedOn(owner, begunFor)
    return (isLeft ? [...calls, begunFor] : calls).filter(event => this.#waits.isUnanswered(event))
  }

  /** Whether the code waits for the next call of that type, and no task that it began for this one runs. */
  #hasMovedOn({ tasks = new Set() }: Branch, call: ActorEvent): boolean {
    if (this.#waits.pending.receiversOf(call.type) === undefined) return false
    return ![...tasks].some(({ begunFor, result }) => begunFor === call && result === undefined)
  }
}

function mayFailOwner({ isUnseen, owner }: BackgroundTask): boolean {
  return isUnseen && owner.state === RUNNING && !owner.isShielded
}
