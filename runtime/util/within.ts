/** Waits for work with a timeout. */
import type { Clock } from '../../actors/ports/clock.js'

/** Resolves with whether `work` finished in time. A timeout does not cancel it. */
export async function within(
  clock: Pick<Clock, 'after'>,
  ms: number,
  work: () => Promise<void>,
): Promise<boolean> {
  let cancel = () => {}
  const timeout = new Promise<boolean>(resolve => {
    cancel = clock.after(ms, () => resolve(false))
  })
  try {
    return await Promise.race([work().then(() => true), timeout])
  } finally {
    cancel()
  }
}
