/**
 * Gives an asynchronous task a fixed `Date` and `Temporal.Now`, for tests. A deterministic window ends at the first
 * `await`.
 */

import { AsyncLocalStorage } from 'node:async_hooks'

/** The time of the task that the running code belongs to. It is disabled between tasks, since it slows down all promises. */
const taskTime = new AsyncLocalStorage<number>()
/** The results of the tasks that have not ended, each with its owner. */
const pending = new Map<Promise<unknown>, object>()
let restoreDate = () => {}

/**
 * Runs `task`. If it returns a promise, `Date` gives the time `at` in its continuations until that promise settles.
 * Other code keeps the time that it had.
 */
export function withDateAt<Result>(at: number, owner: object, task: () => Result): Result {
  const result = taskTime.run(at, task)
  if (result instanceof Promise) {
    if (pending.size === 0) restoreDate = replaceDate()
    pending.set(result, owner)
    const end = () => endTask(result)
    result.then(end, end)
  } else if (pending.size === 0) taskTime.disable()
  return result
}

/** The fixed time of the task that the running code belongs to, if there is one. */
export function timeOfTask(): number | undefined {
  return taskTime.getStore()
}

/** Ends the fixed time of all tasks of an owner. A task that never settles would otherwise leave `Date` replaced. */
export function endDatesOf(owner: object): void {
  for (const [result, of] of pending) if (of === owner) endTask(result)
}

function endTask(result: Promise<unknown>): void {
  if (!pending.delete(result) || pending.size > 0) return
  restoreDate()
  taskTime.disable()
}

function replaceDate(): () => void {
  const outer = globalThis.Date
  const now = () => taskTime.getStore() ?? outer.now()
  const replacement: DateConstructor = new Proxy(outer, {
    apply: () => new outer(now()).toString(),
    construct: (_, parts, target) =>
      // `new Date()` makes an ordinary date with the task's time. A subclass of `Date` keeps its own prototype.
      Reflect.construct(outer, parts.length === 0 ? [now()] : parts, target === replacement ? outer : target),
    get: (_, key) => (key === 'now' ? now : Reflect.get(outer, key)),
  })
  globalThis.Date = replacement
  // Fake timers may have been installed or removed meanwhile.
  return () => {
    if (globalThis.Date === replacement) globalThis.Date = outer
  }
}
