/**
 * Keeps callers from waiting forever for a task of `begin` that has failed.
 *
 * Suppose a task serves the calls of type `ADD`, and throws. Its error would normally surface only when the task is
 * awaited or its owner ends, and until then nobody would answer `ADD`. So as soon as a caller waits, the code that
 * began the task fails with that error. If the run goes on, the task's unanswered calls are rejected. If the run ends,
 * those calls fail with it, and a retry can resume them.
 *
 * Other calls are left alone, even while the workflow is idle, because the rest of its code may serve them later. That
 * includes the calls for a task that has failed before its first `receive`, since their types are not known.
 *
 * The decision is made when all branches wait. It is recorded as an outcome, because a replay does not know what the
 * mailbox held at that time.
 */
import { toActorError, toErrorValue } from '#actors/codec/codec.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { TaskFailure } from '#actors/model/logic.ts'
import { defined } from '#actors/util/defined.ts'
import { type BackgroundTask, type Branch, RUNNING } from './branch.ts'
import type { Waits } from './waits.ts'

interface FailedTask {
  readonly task: BackgroundTask
  readonly error: unknown
}

export class FailedTasks {
  readonly #waits: Waits
  /** The failed tasks that may yet leave a caller waiting. Each has a number, in the order in which they failed. */
  readonly #open = new Map<number, FailedTask>()
  /** The failed tasks whose errors may still be unseen, in the same order. */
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
    // If the owner is part of another task, this error may fail that task too. So the outer task takes over the event
    // types. If the outer task does fail, a waiting call of such a type can make its owner fail in turn.
    for (const type of task.types) task.owner.task?.types.add(type)
  }

  /** Whether a failed task, whose error is still unseen, used to receive events of this type. */
  received(type: string): boolean {
    return [...this.#open.values()].some(({ task }) => mayFailOwner(task) && task.types.has(type))
  }

  /**
   * Returns the number of the first task that leaves a caller waiting. On the way, it forgets the tasks that can no
   * longer do so.
   */
  next(): number | undefined {
    for (const [number, { task }] of this.#open) {
      // A caller waits if the task owes it a reply. A call in the mailbox counts too if the task has waited for its
      // type, but only while the task's error can still fail the owner.
      const isCalled = mayFailOwner(task) && this.#waits.hasCallOf(task.types)
      if (isCalled || this.#callsOf(task).length > 0) return number
      const mayGetCaller = task.types.size > 0 || this.#waits.isUnanswered(task.begunFor)
      if (!task.isUnseen || !mayGetCaller) this.#open.delete(number)
    }
    return undefined
  }

  /**
   * Returns the failed task with this number if the code that began it has to fail. Otherwise rejects the task's
   * unanswered calls.
   */
  handle(number: number, format: number): BackgroundTask | undefined {
    const failed = this.#open.get(number)
    // Changed code may replay without that failure.
    if (failed === undefined) return undefined
    const { task, error } = failed
    const calls = this.#callsOf(task)
    // If the owner has received the only call itself and handed it to the task, the owner goes on serving others.
    const isOwnersCall = calls.length === 1 && calls[0] === task.begunFor
    if (mayFailOwner(task) && !isOwnersCall) return task
    for (const event of calls) this.#waits.reject(event, toActorError(error, format))
    return undefined
  }

  /**
   * Returns the unanswered calls that a task has received. The call for which the task was begun is included if no
   * other code is left to answer it.
   */
  #callsOf({ calls, begunFor, isUnseen, owner }: BackgroundTask): readonly ActorEvent[] {
    const isLeft = isUnseen && this.#waits.isUnanswered(begunFor) && this.#hasMovedOn(owner, begunFor)
    return (isLeft ? [...calls, begunFor] : calls).filter(event => this.#waits.isUnanswered(event))
  }

  /** Whether the owner waits for the next call of this type, and no task that it began for this call still runs. */
  #hasMovedOn({ tasks = new Set() }: Branch, call: ActorEvent): boolean {
    if (this.#waits.pending.receiversOf(call.type) === undefined) return false
    return ![...tasks].some(({ begunFor, result }) => begunFor === call && result === undefined)
  }
}

function mayFailOwner({ isUnseen, owner }: BackgroundTask): boolean {
  return isUnseen && owner.state === RUNNING && !owner.isShielded
}
