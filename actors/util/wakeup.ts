/** Lets loops wait until something has changed. A waiter checks its condition before it waits and after: notifications are not stored. */
export class Wakeup {
  #next: Promise<void> | undefined
  #resolve = () => {}

  wait(): Promise<void> {
    this.#next ??= new Promise(resolve => {
      this.#resolve = resolve
    })
    return this.#next
  }

  readonly notify = (): void => {
    this.#next = undefined
    this.#resolve()
  }
}
