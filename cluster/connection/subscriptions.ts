/**
 * Subscriptions that are made again after the server has refused them. The server refuses in two ways:
 * - It denies a subscription for lack of a permission, also later, when its configuration is reloaded. The NATS client
 *   then drops the subscription for good. It does not even notice if the subscription belongs to a queue group, since
 *   the error after a reload names only the subject.
 * - It refuses a subscription beyond `max_subscriptions`. That error does not name the subscription, so the NATS client
 *   takes the subscription for working.
 *
 * The server handles a connection's messages in order. So a subscription is **confirmed** if no such error arrives
 * before the answer to the next ping. Otherwise the unconfirmed subscriptions are made again one by one, which shows
 * the refused ones.
 *
 * A member that has reached the limit gives shards away, which ends the refusals although the limit is as low as
 * before. So the connection counts as **short of subscriptions** until a trial shows that there is room for all that it
 * needed.
 */
import { setImmediate as endOfTurn, setTimeout as sleep } from 'node:timers/promises'
import {
  type Msg,
  type NatsConnection,
  PermissionViolationError,
  type Subscription,
} from '@nats-io/transport-node'
import { UnavailableError } from '#actors/errors/errors.ts'
import { DeniedError } from './permissions.ts'
import { isSubscriptionLimit } from './subscription-limit.ts'

/** The pause between two rounds of repairs. The server logs each denial, so it is not shorter. */
const RETRY_MS = 2_000
/** A shortage ends only with this much room to spare, so that short-lived subscriptions do not end it by chance. */
const SPARE_SUBSCRIPTIONS = 4

export const SUBSCRIPTION_LIMIT =
  'NATS refuses further subscriptions on this connection: raise max_subscriptions of the account or the user'

export interface SubscriptionOptions {
  readonly queue?: string | undefined
  /** Whether commands cannot be handled without the subscription. A member is unready while it lacks such a one. */
  readonly isEssential?: boolean
  /** Whether the subscription gets room even before the essential ones, if the limit leaves room for only some. */
  readonly comesFirst?: boolean
  onMessage(message: Msg): void
  /** Called when the subscription is found to be refused. */
  onRefused?(refusal: UnavailableError): void
  /** Called when the subscription was made again. Messages may have been missed before. */
  onRestored?(): void
}

export interface LastingSubscription {
  /** Why the subscription is missing now, if it is. */
  readonly refusal: UnavailableError | undefined
  unsubscribe(): void
  /** Unsubscribes, and resolves once the messages that were on their way have been delivered. */
  drain(): Promise<void>
}

interface Entry {
  readonly subject: string
  options: SubscriptionOptions
  current?: Subscription
  refusal?: UnavailableError | undefined
  /** Whether the server has denied `current`. */
  isDenied?: boolean
  wasConfirmed?: boolean
  /** Whether its user has unsubscribed, and it is kept only to find out when the permission returns. */
  isProbe?: boolean
}

/** During a shortage: how many essential subscriptions were needed at the most, and the subject of a refused one. */
interface Shortage {
  readonly needed: number
  readonly subject: string
}

/** Told that the limit may have hit a subscription of the NATS client's own. */
type Guard = (refusal: UnavailableError) => void

function rankOf({ options }: Entry): number {
  if (options.comesFirst) return 0
  return options.isEssential ? 1 : 2
}

const subscriptionsByConnection = new WeakMap<NatsConnection, Subscriptions>()

export function subscriptionsOf(nc: NatsConnection): Subscriptions {
  return subscriptionsByConnection.getOrInsertComputed(nc, () => new Subscriptions(nc))
}

class Subscriptions {
  /** How often the server has refused a subscription of this connection for the limit. */
  limitErrors = 0
  readonly #nc: NatsConnection
  readonly #entries = new Set<Entry>()
  /** The entries that are refused, or may be. */
  readonly #toRepair = new Set<Entry>()
  readonly #guards = new Set<Guard>()
  readonly #listeners = new Set<() => void>()
  /** What the next ping will confirm. Undefined if no ping is due. */
  #unconfirmed: (Entry | Guard)[] | undefined
  #isRepairing = false
  #shortage: Shortage | undefined

  constructor(nc: NatsConnection) {
    this.#nc = nc
    void this.#followStatus()
  }

  /** Why an essential subscription is missing, if one is. */
  get problem(): string | undefined {
    for (const { options, refusal } of this.#toRepair)
      if (options.isEssential && refusal !== undefined) return refusal.message
    return undefined
  }

  /** Whether an essential subscription is missing for lack of a permission. */
  get lacksPermission(): boolean {
    return [...this.#toRepair].some(
      ({ options, refusal }) => options.isEssential && refusal instanceof DeniedError,
    )
  }

  /** Whether the limit has refused an essential subscription, and still has no room for all that were needed then. */
  get isShort(): boolean {
    return this.#shortage !== undefined
  }

  /** Calls the listener when a public property may have changed. Returns a function that stops it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  subscribe(subject: string, options: SubscriptionOptions): LastingSubscription {
    const entry: Entry = { subject, options }
    this.#open(entry)
    this.#entries.add(entry)
    this.#confirmSoon(entry)
    return {
      get refusal() {
        return entry.refusal
      },
      unsubscribe: () => this.#unsubscribe(entry),
      drain: async () => {
        this.#forget(entry)
        if (entry.current?.isClosed() === false) await entry.current.drain()
      },
    }
  }

  /**
   * Watches over a subscription that the NATS client has just made for itself, which cannot be made again from here.
   * Calls the listener if the limit may have hit it, now or at a reconnect. Returns a function that stops this.
   */
  guard(onRefused: Guard): () => void {
    this.#guards.add(onRefused)
    this.#confirmSoon(onRefused)
    return () => this.#guards.delete(onRefused)
  }

  #open(entry: Entry): void {
    entry.current?.unsubscribe()
    entry.isDenied = false
    entry.current = this.#nc.subscribe(entry.subject, {
      queue: entry.options.queue,
      callback: (error, message) => {
        if (error === null) entry.options.onMessage(message)
      },
    })
  }

  #unsubscribe(entry: Entry): void {
    entry.current?.unsubscribe()
    if (!entry.options.isEssential || !(entry.refusal instanceof DeniedError)) return this.#forget(entry)
    // A member unsubscribes from a shard's subjects when it hands the shard over. If that ended its problem, the member
    // would get the shard back, and be denied again.
    entry.isProbe = true
    entry.options = { isEssential: true, onMessage() {} }
  }

  #forget(entry: Entry): void {
    this.#entries.delete(entry)
    if (this.#toRepair.delete(entry)) this.#notify()
  }

  /** One ping confirms all subscriptions of a turn. */
  #confirmSoon(subscription: Entry | Guard): void {
    if (this.#unconfirmed === undefined) void this.#confirm()
    this.#unconfirmed?.push(subscription)
  }

  async #confirm(): Promise<void> {
    const batch: (Entry | Guard)[] = []
    this.#unconfirmed = batch
    const errorsBefore = this.limitErrors
    await endOfTurn()
    this.#unconfirmed = undefined
    // After a lost connection, all subscriptions are confirmed anew.
    if (!(await this.#ping())) return
    const isConfirmed = this.limitErrors === errorsBefore
    for (const item of batch) {
      if (typeof item === 'function') {
        if (!isConfirmed && this.#guards.delete(item)) item(new UnavailableError(SUBSCRIPTION_LIMIT))
      } else if (isConfirmed) item.wasConfirmed ||= item.refusal === undefined
      else this.#repairSoon(item)
    }
  }

  /** Resolves to true once the server's errors about all earlier messages were counted, or to false if disconnected. */
  async #ping(): Promise<boolean> {
    try {
      await this.#nc.flush()
    } catch {
      return false
    }
    // The errors pass through the iterator of `status`, which takes longer than the answer to the ping.
    await endOfTurn()
    return true
  }

  #noteRefusal(entry: Entry, refusal: UnavailableError): void {
    const isNew = entry.refusal === undefined
    entry.refusal = refusal
    this.#repairSoon(entry)
    if (isNew) entry.options.onRefused?.(refusal)
    this.#notify()
  }

  #repairSoon(entry: Entry): void {
    if (!this.#entries.has(entry)) return
    this.#toRepair.add(entry)
    if (!this.#isRepairing) void this.#repairAll()
  }

  async #repairAll(): Promise<void> {
    this.#isRepairing = true
    // The refusals that have arrived together are repaired in one round.
    await endOfTurn()
    while (this.#needsRepair) {
      const round = [...this.#toRepair].sort((a, b) => rankOf(a) - rankOf(b))
      // The whole round gives up its room first, so that the room goes to the subscriptions by their rank.
      for (const entry of round) entry.current?.unsubscribe()
      for (const entry of round) if (this.#toRepair.has(entry) && this.#isOpen) await this.#repair(entry)
      if (round.length === 0) await this.#endShortageIfThereIsRoom()
      if (this.#needsRepair) await sleep(RETRY_MS, undefined, { ref: false })
    }
    this.#isRepairing = false
  }

  get #needsRepair(): boolean {
    return this.#isOpen && (this.#toRepair.size > 0 || this.isShort)
  }

  async #endShortageIfThereIsRoom(): Promise<void> {
    if (this.#shortage === undefined) return
    const { needed, subject } = this.#shortage
    const errorsBefore = this.limitErrors
    const length = Math.max(0, needed - this.#essentialCount) + SPARE_SUBSCRIPTIONS
    // The trial subscriptions end in the same turn, so they never take the room of a real one.
    const trials = Array.from({ length }, () => this.#nc.subscribe(subject, { callback() {} }))
    for (const trial of trials) trial.unsubscribe()
    if (!(await this.#ping()) || this.limitErrors > errorsBefore) return
    this.#shortage = undefined
    this.#notify()
  }

  #noteShortage({ subject }: Entry): void {
    this.#shortage = { subject, needed: Math.max(this.#shortage?.needed ?? 0, this.#essentialCount) }
  }

  get #essentialCount(): number {
    return [...this.#entries].filter(({ options, isProbe }) => options.isEssential && !isProbe).length
  }

  async #repair(entry: Entry): Promise<void> {
    const errorsBefore = this.limitErrors
    this.#open(entry)
    const isAnswered = await this.#ping()
    if (!isAnswered || !this.#toRepair.has(entry) || entry.isDenied) return
    if (this.limitErrors > errorsBefore && !entry.isProbe) {
      if (entry.options.isEssential) this.#noteShortage(entry)
      return this.#noteRefusal(entry, new UnavailableError(SUBSCRIPTION_LIMIT))
    }
    entry.refusal = undefined
    entry.wasConfirmed = true
    this.#toRepair.delete(entry)
    if (entry.isProbe) this.#unsubscribe(entry)
    entry.options.onRestored?.()
    this.#notify()
  }

  get #isOpen(): boolean {
    return !this.#nc.isClosed() && !this.#nc.isDraining()
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener()
  }

  async #followStatus(): Promise<void> {
    for await (const status of this.#nc.status()) {
      // The NATS client has sent all its subscriptions to a server whose limit may be lower.
      if (status.type === 'reconnect')
        for (const subscription of [...this.#entries, ...this.#guards]) this.#confirmSoon(subscription)
      if (status.type === 'error') this.#noteError(status.error)
    }
  }

  #noteError(error: Error): void {
    if (error instanceof PermissionViolationError && error.operation === 'subscription') {
      for (const entry of [...this.#entries].filter(({ subject }) => subject === error.subject)) {
        entry.isDenied = true
        // A permission that was there before has probably been lost by mistake, so callers may wait for its return.
        this.#noteRefusal(entry, new DeniedError(error, entry.wasConfirmed))
      }
    } else if (isSubscriptionLimit(error)) {
      this.limitErrors++
      this.#notify()
    }
  }
}
