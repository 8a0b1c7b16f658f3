/**
 * Virtual time for a simulation. Everything runs as a task of this scheduler; tasks that are due at the same instant
 * run in random order. A task includes the promise callbacks that it triggers.
 *
 * Invariant: tasks run only through `step`, so the order of events depends on the seed and not on the machine.
 */
import type { Clock } from '#actors/ports/clock.ts'
import type { Random } from './random.ts'

/** The owner of a task. Tasks of a dead owner are dropped. */
export interface Owner {
  readonly alive: boolean
}

interface Task {
  readonly at: number
  readonly tie: number
  readonly run: () => void
  readonly owner: Owner | undefined
}

export class Scheduler {
  #now: number
  #steps = 0
  readonly #random: Random
  readonly #tasks = new Set<Task>()

  constructor(startMs: number, random: Random) {
    this.#now = startMs
    this.#random = random
  }

  get now(): number {
    return this.#now
  }

  /** The number of tasks run so far. It orders events that have the same time. */
  get steps(): number {
    return this.#steps
  }

  /** Returns a function that cancels the task. */
  schedule(delayMs: number, run: () => void, owner?: Owner): () => void {
    const task = { at: this.#now + Math.ceil(Math.max(0, delayMs)), tie: this.#random.next(), run, owner }
    this.#tasks.add(task)
    return () => {
      this.#tasks.delete(task)
    }
  }

  /** Runs the next task and the promise callbacks that it triggers. Returns false if there is no task. */
  async step(): Promise<boolean> {
    const next = this.#next()
    if (next === undefined) return false
    this.#tasks.delete(next)
    this.#now = Math.max(this.#now, next.at)
    this.#steps++
    next.run()
    // Drains the microtask queue. Nothing else in a simulation waits for the real event loop.
    await new Promise<void>(resolve => setImmediate(resolve))
    return true
  }

  #next(): Task | undefined {
    let next: Task | undefined
    for (const task of this.#tasks) {
      if (task.owner?.alive === false) this.#tasks.delete(task)
      else if (next === undefined || task.at < next.at || (task.at === next.at && task.tie < next.tie))
        next = task
    }
    return next
  }
}

/** The clock of one process: its timers are sometimes late and never early, and its time is off by `offsetMs`. */
export class ProcessClock implements Clock {
  readonly #scheduler: Scheduler
  readonly #random: Random
  readonly #owner: Owner
  readonly #offsetMs: number
  readonly #startedAt: number

  constructor(scheduler: Scheduler, random: Random, owner: Owner, offsetMs: number) {
    this.#startedAt = scheduler.now
    this.#scheduler = scheduler
    this.#random = random
    this.#owner = owner
    this.#offsetMs = offsetMs
  }

  now(): number {
    return this.#scheduler.now + this.#offsetMs
  }

  /** Counts from the start of the process, as the system's clock does. */
  elapsed(): number {
    return this.#scheduler.now - this.#startedAt
  }

  after(delayMs: number, task: () => void): () => void {
    const lateMs = this.#random.chance(0.2) ? this.#random.between(1, 15) : 0
    return this.#scheduler.schedule(delayMs + lateMs, task, this.#owner)
  }

  soon(task: () => void): void {
    const lateMs = this.#random.chance(0.2) ? this.#random.between(1, 3) : 0
    this.#scheduler.schedule(lateMs, task, this.#owner)
  }
}
