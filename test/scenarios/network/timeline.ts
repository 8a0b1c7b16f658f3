/** The clock of a round, in seconds, and the file that tells what happened when. */
import { appendFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

const SETUP_SECONDS = 120

export const now = () => performance.now() / 1000
export const sleep = (seconds: number) => delay(seconds * 1000)

type Condition = () => boolean | Promise<boolean>

/** Resolves with whether the condition came true in time. */
export async function holdsWithin(seconds: number, condition: Condition): Promise<boolean> {
  for (const end = now() + seconds; now() < end; await sleep(0.5)) if (await condition()) return true
  return false
}

/** For what a round needs before its first fault. */
export async function waitFor(what: string, condition: Condition): Promise<void> {
  if (!(await holdsWithin(SETUP_SECONDS, condition))) throw new Error(`timed out waiting for ${what}`)
}

/** Runs until the process ends. Calls do not overlap. */
export async function repeat(seconds: number, act: () => unknown): Promise<never> {
  for (;;) await Promise.all([act(), sleep(seconds)])
}

/** The longest part of the period that has none of these times. */
export function longestGap(times: readonly number[], from: number, to: number): number {
  const points = [from, ...times.filter(time => time > from && time < to), to]
  return Math.max(...points.slice(1).map((end, index) => end - points[index]!))
}

export class Timeline {
  /** Each of these fails the round. */
  readonly problems: string[] = []
  readonly #file: string
  readonly #latest = new Map<string, string>()

  constructor(file: string) {
    this.#file = file
  }

  note(who: string, text: string): void {
    appendFileSync(this.#file, `${now().toFixed(1)} ${who}: ${text}\n`)
  }

  noteChange(who: string, text: string): void {
    if (this.#latest.get(who) !== text) this.note(who, text)
    this.#latest.set(who, text)
  }

  fail(problem: string): void {
    this.note('PROBLEM', problem)
    this.problems.push(problem)
  }
}
