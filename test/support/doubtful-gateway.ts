/** A payment gateway that loses its replies and forgets its keys. It is called directly, or by a real `fetch`. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type ActivityArguments, type LookupArguments, NonRetryableError } from '#runtime/index.ts'

const HOUR_MS = 3_600_000
const KEY_LIFE_MS = 24 * HOUR_MS
/** A compensation waits for at most this long for a request that was aborted. */
const AWAITED_MS = 60_000

export const FAULTS = {
  none: 1,
  'limits its rate': 1,
  'is unreachable': 1,
  declines: 0.5,
  'hides lost replies': 2,
  'breaks connections': 2,
  'fails after charging': 1,
  'fails before charging': 1,
  'is slow': 5,
}
type Fault = keyof typeof FAULTS
type Reply = 200 | 402 | 429 | 500 | 'broken'

/** How an order's code calls the gateway. */
export interface Client {
  readonly usesFetch: boolean
  /** It fetches an access token, which may be slow, before it reads its idempotency key. */
  readonly readsKeyLate: boolean
  readonly sendsKey: boolean
  /** A plain `Error` counts as an answer. So only a call that is retried without a limit may hide a lost reply in one. */
  readonly mayHideReplies: boolean
  readonly attemptMs: number
}

interface Request {
  /** Each charge has a name, which is the input of its call. */
  readonly name: string
  readonly key: string | undefined
  readonly fault: Fault
  /** Until when a compensation must wait for it, unless its process ends. */
  awaitedUntil: number
}

export class Gateway {
  fault: Fault = 'none'
  readonly charges: string[] = []
  readonly refunds = new Set<string>()
  /** The charges whose refund came while their request was still to be waited for. */
  readonly overtaken = new Set<string>()
  /** The charges for which a request was slow, or has got no answer. */
  readonly unanswered = new Set<string>()
  now = () => 0
  readonly #client: Client
  readonly #keys = new Map<string, number>()
  /** The requests that are still on their way, each with the function that lets it arrive. */
  readonly #slow = new Map<Request, () => void>()
  /** The requests of `fetch` whose responses have not come, by their paths. */
  readonly #fetched = new Map<string, Request>()
  #fetches = 0
  readonly #server = createServer(async (incoming, response) => {
    // A request whose client has given up before it got here counts as lost.
    const request = this.#fetched.get(incoming.url!)
    const reply = request === undefined ? 'broken' : await this.#serve(request)
    if (reply === 'broken') incoming.socket.destroy()
    else response.writeHead(reply).end()
  })

  constructor(client: Client) {
    this.#client = client
  }

  async listen(): Promise<void> {
    if (this.#client.usesFetch) await once(this.#server.listen(0, '127.0.0.1'), 'listening')
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections()
  }

  /** Whether a real request or its response is under way, so that virtual time must stand still. */
  get isBusy(): boolean {
    return this.#fetched.values().some(request => !this.#slow.has(request))
  }

  readonly charge = async (call: ActivityArguments<string>): Promise<string> => {
    const { usesFetch, readsKeyLate, sendsKey, mayHideReplies, attemptMs } = this.#client
    const { input: name } = call
    let { fault } = this
    const awaitedUntil = this.now() + Math.min(attemptMs, AWAITED_MS)
    if (readsKeyLate && fault === 'is slow') {
      await this.#delay({ name, key: undefined, fault, awaitedUntil })
      fault = 'none'
    }
    const request = { name, key: sendsKey ? call.idempotencyKey : undefined, fault, awaitedUntil }
    try {
      if (fault === 'is unreachable') throw networkError('ECONNREFUSED')
      const reply = await (usesFetch ? this.#fetch(request, call.signal) : this.#serve(request))
      if (reply === 200) return name
      if (reply === 402) throw new NonRetryableError('declined')
      throw reply === 'broken'
        ? networkError('ECONNRESET')
        : Object.assign(new Error('failed'), { status: reply })
    } catch (thrown) {
      const error = fault === 'hides lost replies' && mayHideReplies ? new Error('no reply') : thrown
      // A long wait keeps the number of attempts small.
      throw error === thrown && usesFetch && call.signal.aborted
        ? error
        : Object.assign(error as Error, { retryAfterMs: 5 * HOUR_MS })
    }
  }

  async #fetch(request: Request, signal: AbortSignal): Promise<Reply> {
    const path = `/${this.#fetches++}`
    const { port } = this.#server.address() as AddressInfo
    this.#fetched.set(path, request)
    try {
      return (await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', signal })).status as Reply
    } finally {
      this.#fetched.delete(path)
    }
  }

  async #serve(request: Request): Promise<Reply> {
    const { name, key, fault } = request
    if (fault === 'is slow') await this.#delay(request)
    if (fault === 'limits its rate') return 429
    const isKnown = key !== undefined && this.now() - (this.#keys.get(key) ?? -Infinity) < KEY_LIFE_MS
    // A gateway repeats its answer for a key that it knows, and declines no charge of which a request is under way.
    const isUnderWay = this.#slow.keys().some(slow => slow.name === name)
    if (fault === 'declines' && !isKnown && !isUnderWay) return 402
    if (fault !== 'fails before charging' && !isKnown) {
      if (key !== undefined) this.#keys.set(key, this.now())
      this.charges.push(name)
    }
    if (fault === 'none' || fault === 'is slow' || fault === 'declines') return 200
    this.unanswered.add(name)
    return fault.startsWith('fails') ? 500 : 'broken'
  }

  #delay(request: Request): Promise<void> {
    this.unanswered.add(request.name)
    return new Promise(arrive => this.#slow.set(request, arrive))
  }

  readonly refund = (name: string): void => {
    this.refunds.add(name)
    for (const request of this.#slow.keys())
      if (request.name === name && this.now() < request.awaitedUntil) this.overtaken.add(name)
  }

  readonly lookup = ({ input: name }: LookupArguments<string>) => {
    if (this.fault === 'is unreachable') throw networkError('ECONNREFUSED')
    return this.charges.includes(name) ? { result: name } : ('noEffect' as const)
  }

  /** A request arrives within minutes, or never. */
  deliver(): void {
    if (this.fault === 'is slow') this.fault = 'breaks connections'
    for (const arrive of this.#slow.values()) arrive()
    this.#slow.clear()
  }

  /** No compensation waits for the requests of a process that has ended. The manual names that gap. */
  noteRestart(): void {
    for (const request of [...this.#slow.keys(), ...this.#fetched.values()]) request.awaitedUntil = 0
  }
}

function networkError(code: string): Error {
  return new TypeError('fetch failed', { cause: Object.assign(new Error(code), { code }) })
}
