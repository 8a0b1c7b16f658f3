/** Pauses, timeouts and repeated work on a `Clock`. */
import type { Clock } from './clock.ts'

/** A timer may fire this much before its time. */
const EARLY_MS = 2

/**
 * Returns the time until the steady clock reaches the next multiple of `intervalMs`. Periodic tasks that wait this long
 * run together, so an idle process wakes up once for all of them, and sends their requests in one packet. After a late
 * run the wait is short, so this does not suit a task that needs a full pause between its runs.
 */
export function msToNextTick(clock: Pick<Clock, 'elapsed'>, intervalMs: number): number {
  const leftMs = Math.ceil(intervalMs - (clock.elapsed() % intervalMs))
  // A task that has run slightly early must not run again for the same tick.
  return leftMs > EARLY_MS ? leftMs : leftMs + intervalMs
}

export function sleep(clock: Pick<Clock, 'after'>, ms: number): Promise<void> {
  return new Promise(resolve => clock.after(ms, resolve))
}

/** Lets timers, input and output run before the caller goes on. */
export function nextTurn(clock: Pick<Clock, 'soon'>): Promise<void> {
  return new Promise(resolve => clock.soon(resolve))
}

/** Runs `work` again and again, each time after a pause of `ms`. It must not reject. Returns a function that stops this. */
export function repeat(
  clock: Pick<Clock, 'after'>,
  ms: number,
  work: (isStopped: () => boolean) => Promise<unknown>,
): () => void {
  let isStopped = false
  const run = async () => {
    await work(() => isStopped)
    if (!isStopped) cancel = clock.after(ms, run)
  }
  let cancel = clock.after(ms, run)
  return () => {
    isStopped = true
    cancel()
  }
}

/**
 * Resolves with whether `work` finished in time. A timeout does not cancel it.
 * @param mayWaitLonger is asked at each timeout, and may grant another `ms`.
 */
export async function within(
  clock: Pick<Clock, 'after'>,
  ms: number,
  work: () => Promise<unknown>,
  mayWaitLonger?: () => boolean,
): Promise<boolean> {
  let cancel = () => {}
  const timeout = new Promise<boolean>(resolve => {
    const wait = (): void => {
      cancel = clock.after(ms, () => (mayWaitLonger?.() ? wait() : resolve(false)))
    }
    wait()
  })
  try {
    return await Promise.race([work().then(() => true), timeout])
  } finally {
    cancel()
  }
}
