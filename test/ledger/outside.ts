/** The outside world: a gateway that deduplicates by key and also serves the stock, the mail of consumer groups, and their faults. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setImmediate as turn } from 'node:timers/promises'
import type { ActivityArguments, ActivityInterceptor, Client } from '#runtime/index.ts'
import { isPartOf } from './actors/programs.ts'
import { Bank } from './bank.ts'

export type Fault =
  /** Fails before it acts, until it is repaired. */
  | 'down'
  /** Fails once before it acts. */
  | 'flaky'
  /** Acts, and the connection breaks once. */
  | 'lost'
  /** Acts, and responds when it is repaired. */
  | 'late'
  /** Acts, and reports by the attempt's token when it is repaired. */
  | 'callback'

export interface Call {
  readonly step: string
  readonly key: string
  /** Whether the gateway has carried it out, now or at an earlier call with its key. */
  readonly isDone: boolean
  readonly isAction?: true
}

export interface Mail {
  readonly group: string
  readonly actor: string
  readonly name: string
  readonly seq: number
  readonly key: string
}

export const receiptOf = (step: string): string => `receipt of ${step}`

/** Names the move of a client or an operator that is being made. */
export const clientContext = new AsyncLocalStorage<string>()

class GatewayDown extends Error {
  readonly status = 503
}

export class Outside {
  /** Activities and consumers that ran in the async context of a client. */
  readonly inheritedContexts: string[] = []
  /** Attempts that ran at once, although they share one slot. */
  readonly overlaps: string[] = []
  readonly calls: Call[] = []
  /** The idempotency keys under which vouchers were paid, by the key of their actor. */
  readonly voucherKeys = new Map<string, Set<string>>()
  /** Each run of a refund that has no idempotency key, with the key of its actor. */
  readonly unkeyedRefunds: { readonly key: string; respond(result: string): void }[] = []
  readonly bank = new Bank()
  readonly mails: Mail[] = []
  /** The names of events that are or may be dead letters of a group. A retry delivers them out of order. */
  readonly deadMails = new Set<string>()
  isMailDown = false
  /** The keys of the errands whose code still has its mistake. */
  readonly uncorrected = new Set<string>()
  /** The attempts that wait for a late response. */
  readonly waiting = new Set<{ readonly step: string }>()
  openInterceptors = 0
  readonly #receipts = new Map<string, string>()
  /** The steps of the attempts that have that slot, by their signals. */
  readonly #inSlot = new Map<AbortSignal, string>()
  #faults: { name: string; fault: Fault }[] = []
  #lateResponses: (() => void)[] = []
  #callbacks: { token: string; receipt: string }[] = []

  /** Whether an activity waits for a response, or may come to. */
  get isLate(): boolean {
    return this.#lateResponses.length > 0 || this.#faults.some(({ fault }) => fault === 'late')
  }

  readonly aroundActivity: ActivityInterceptor = async (_, next) => {
    this.openInterceptors++
    try {
      return await next()
    } finally {
      this.openInterceptors--
    }
  }

  /** @param name a business step, or the node or actor whose steps are meant */
  inject(name: string, fault: Fault): void {
    this.#faults.push({ name, fault })
  }

  /** @param key differs at every call for an activity with `once`, whose service has no keys */
  async call(
    step: string,
    key: string,
    attempt: ActivityArguments<unknown> | { signal: AbortSignal },
  ): Promise<string> {
    this.#noteContext(`the activity of ${step}`)
    const found = this.#faults.find(({ name }) => isPartOf(step, name))
    const fault = found?.fault
    if (fault !== 'down') this.#faults = this.#faults.filter(one => one !== found)
    const isDone = fault !== 'down' && fault !== 'flaky'
    this.calls.push({ step, key, isDone })
    if (!isDone) throw new GatewayDown('the gateway is down')
    const receipt = this.#receipts.get(key) ?? receiptOf(step)
    this.#receipts.set(key, receipt)
    if (fault === 'lost') throw new Error('the connection was reset')
    if (fault === 'late') {
      const waiting = { step }
      this.waiting.add(waiting)
      await this.#response(attempt.signal).finally(() => this.waiting.delete(waiting))
    }
    if (fault !== 'callback' || !('token' in attempt)) return receipt
    this.#callbacks.push({ token: attempt.token, receipt })
    // The gateway cannot see until when the actor waits for its report.
    this.#inSlot.delete(attempt.signal)
    return attempt.elsewhere()
  }

  /** Runs an attempt of the group that has one slot. One that was aborted has given the slot up. */
  async inSlot<Result>(step: string, signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    for (const [otherSignal, other] of this.#inSlot)
      if (!otherSignal.aborted && !signal.aborted)
        this.overlaps.push(`${step} began while ${other} had the only slot of their group`)
    this.#inSlot.set(signal, step)
    try {
      // It takes a turn of the event loop, so that another attempt can begin meanwhile.
      return await turn(await work())
    } finally {
      this.#inSlot.delete(signal)
    }
  }

  #noteContext(who: string): void {
    const move = clientContext.getStore()
    if (move !== undefined)
      this.inheritedContexts.push(`${who} ran in the async context of the move '${move}'`)
  }

  /** What a custom action does: it has no key and no result. */
  act(step: string): void {
    this.calls.push({ step, key: `none-${this.calls.length}`, isDone: true, isAction: true })
  }

  mail(mail: Mail): void {
    this.#noteContext(`the consumer of ${mail.group}`)
    if (!this.isMailDown) return void this.mails.push(mail)
    this.deadMails.add(mail.name)
    throw new Error('the mail server is down')
  }

  respond(): void {
    this.#faults = this.#faults.filter(({ fault }) => fault !== 'late')
    for (const respond of this.#lateResponses.splice(0)) respond()
  }

  async repair(client: Client): Promise<void> {
    this.#faults = []
    this.isMailDown = false
    this.respond()
    // A report is refused if the actor no longer waits for it.
    for (const { token, receipt } of this.#callbacks.splice(0))
      await client
        .attempt(token)
        .complete(receipt)
        .catch(() => {})
  }

  #response(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      this.#lateResponses.push(resolve)
      signal.addEventListener('abort', () => reject(signal.reason))
    })
  }
}
