/**
 * Keeps the order of a client's commands to one root actor and its children while an asynchronous schema checks one of them. The checks
 * run at the same time; only the sending waits. A command that is refused, times out or is aborted meanwhile is never sent.
 */

import { OverloadedError } from '../../../actors/errors/errors.js'
import { type Address, rootOf } from '../../../actors/model/address.js'
import { type WaitOptions, wait } from './wait.js'

export class SendOrder {
  /** For each root, resolves once all its waiting commands were sent or have failed. */
  readonly #last = new Map<Address, Promise<unknown>>()
  readonly #waitingMax: number
  #waiting = 0
  /** The root whose command is being sent. A handle may send through a verb, which must not wait again. */
  #sending: Address | undefined

  constructor(waitingMax: number) {
    this.#waitingMax = waitingMax
  }

  /** Whether a command to that actor has to go through `send`. */
  delays(address: Address): boolean {
    if (this.#last.size === 0) return false
    const root = rootOf(address)
    return root !== this.#sending && this.#last.has(root)
  }

  /**
   * Calls `submit` once the command is checked and all earlier ones are sent.
   * @param waiting limits the wait until then
   * @throws OverloadedError, TimeoutError, and what the check or `submit` throws
   */
  async send<Checked, Result>(
    checking: Checked | Promise<Checked>,
    waiting: WaitOptions,
    submit: (checked: Checked) => Promise<Result>,
  ): Promise<Result> {
    const root = rootOf(waiting.address)
    const earlier = this.#last.get(root)
    const ready = Promise.all([checking, earlier])
    ready.catch(() => {})
    if (earlier !== undefined && this.#waiting >= this.#waitingMax)
      throw new OverloadedError('the queue of commands behind a schema', this.#waiting, waiting.address)
    let leave!: () => void
    const last = Promise.all([earlier, new Promise<void>(resolve => (leave = resolve))]).then(() => {
      if (this.#last.get(root) === last) this.#last.delete(root)
    })
    this.#last.set(root, last)
    if (earlier !== undefined) this.#waiting++
    try {
      const [checked] = await wait<Awaited<typeof ready>>(waiting, (resolve, reject) => {
        ready.then(resolve, reject)
        return () => {}
      })
      this.#sending = root
      // Not awaited: the next command does not wait for the reply.
      return submit(checked as Checked)
    } finally {
      this.#sending = undefined
      if (earlier !== undefined) this.#waiting--
      leave()
    }
  }
}
