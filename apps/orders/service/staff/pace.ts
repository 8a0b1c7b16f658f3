/** Limits how often the forms of a process reject an order. */
import { setTimeout as sleep } from 'node:timers/promises'

/**
 * Each rejection makes the service release a payment. Stripe allows an account 25 requests a second for an endpoint,
 * and the charges and the shop's checkout need their share. The releases themselves cannot wait: a limit on their
 * activity would change the machine's structure, and a slow gateway would open the circuit that charges use too.
 */
export const rejectionsPerSecond = 10

/** Runs tasks one at a time, in the order of their arrival. A form has at most one task waiting here. */
export class Pace {
  #queue: Promise<unknown> = Promise.resolve()

  /** @param task calls `count` just before it sends a rejection. A task that sends none does not delay the next. */
  run<Result>(task: (count: () => void) => Promise<Result>): Promise<Result> {
    let pause: Promise<void> | undefined
    const count = (): void => {
      pause = sleep(1_000 / rejectionsPerSecond)
    }
    const result = this.#queue.then(() => task(count))
    this.#queue = Promise.allSettled([result]).then(() => pause)
    return result
  }
}
