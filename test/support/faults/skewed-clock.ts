/**
 * Skews the wall clock of a child process. The child calls `applySkew` before anything else reads the time; the parent
 * sets the skew with `skewClock`, any number of times. Only `Date.now` is affected, not the monotonic clock, as when a
 * machine's clock is set.
 */
import type { ChildProcess } from 'node:child_process'

/** The environment variable with the initial skew, in milliseconds. */
const VARIABLE = 'PERDURE_TEST_CLOCK_SKEW_MS'

interface Skew {
  readonly skewClockMs: number
}

interface Skewed {
  readonly clockSkewedMs: number
  readonly now: number
}

export function applySkew(): void {
  const wall = Date.now.bind(Date)
  let skewMs = Number(process.env[VARIABLE] ?? 0)
  Date.now = () => wall() + skewMs
  process.on('message', (message: Partial<Skew>) => {
    if (message.skewClockMs === undefined) return
    skewMs = message.skewClockMs
    process.send?.({ clockSkewedMs: skewMs, now: Date.now() } satisfies Skewed)
  })
}

/** The environment for a process whose clock is skewed from the start. */
export function skewedFromStart(skewMs: number): Readonly<Record<string, string>> {
  return { [VARIABLE]: String(skewMs) }
}

/** Sets the skew of a child that has an IPC channel. Resolves once the child has applied it. */
export async function skewClock(child: ChildProcess, skewMs: number): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const heard = (message: Partial<Skewed>) => {
      if (message.clockSkewedMs !== skewMs) return
      leave()
      resolve()
    }
    const ended = () => {
      leave()
      reject(new Error(`process ${child.pid} ended before its clock was skewed`))
    }
    const leave = () => child.off('message', heard).off('exit', ended)
    child.on('message', heard).on('exit', ended)
    child.send({ skewClockMs: skewMs } satisfies Skew)
  })
}
