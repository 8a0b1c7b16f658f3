/** The import's requests to the service: its route `/history`, and Perdure's HTTP API. */
import { ConstantBackoff, handleWhen, retry } from 'cockatiel'
import type { OrderContext } from '../../actors/order/context.ts'
import type { HistoryStatus } from '../../service/routes/history.ts'

interface ListedActor {
  readonly id: string
  readonly key: string
  readonly startedAt: number
  readonly attributes?: { readonly customer?: string; readonly amount?: number }
}

export interface ServiceOrder {
  readonly customer: string
  readonly amount?: number
  readonly at: number
}

/**
 * A list of actors has only the time at which an order arrived. For this many of the oldest orders, the shop's own time
 * is read too.
 */
const exactTimesMax = 20
const requestMsMax = 120_000

/**
 * The retries last long enough for another member to take a shard over. If nothing listens at the URL, there is no
 * retry.
 */
const retries = retry(
  handleWhen(
    error => error instanceof Error && /ECONNRESET|EPIPE|other side closed/.test(String(error.cause)),
  ).orWhenResult(reply => reply instanceof Response && [502, 503, 504].includes(reply.status)),
  { maxAttempts: 10, backoff: new ConstantBackoff(2_000) },
)

export class ImportClient {
  readonly #url: string
  readonly #headers: Record<string, string>

  constructor(url: string, token: string | undefined) {
    this.#url = url.replace(/\/+$/, '')
    this.#headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) }
  }

  async readStatus(): Promise<HistoryStatus> {
    return await this.request('/history')
  }

  /**
   * Reads the service's orders, by id. An order without a purchase is in no profile, and is left out. The DELIVERED of
   * an order from before the service creates such an order.
   */
  async readOrders(step: () => void): Promise<Map<string, ServiceOrder>> {
    const orders = new Map<string, ServiceOrder>()
    for await (const { id, key, startedAt, attributes: { customer, amount } = {} } of this.list('order')) {
      step()
      if (!customer) continue
      const at = orders.size < exactTimesMax ? await this.#readPurchaseTime(id) : undefined
      orders.set(key, { customer, amount, at: at ?? startedAt })
    }
    return orders
  }

  /** Undefined if the order cannot be read, as when it has just been deleted. */
  async #readPurchaseTime(id: string): Promise<number | undefined> {
    type Reply = { actor: { context?: OrderContext } }
    const reply = await this.request<Reply>(`/actors/${id}`).catch(() => undefined)
    return reply?.actor.context?.purchase?.at
  }

  /** Oldest first. */
  async *list(type: string): AsyncGenerator<ListedActor> {
    const query = new URLSearchParams({ type, order: 'oldest', limit: '1000' })
    while (true) {
      const { actors } = await this.request<{ actors: ListedActor[] }>(`/actors?${query}`)
      const last = actors.at(-1)
      if (!last) return
      yield* actors
      query.set('after', `${last.id},${last.startedAt}`)
    }
  }

  /** A GET, or with a body a PUT. */
  async request<Reply>(path: string, body?: object): Promise<Reply> {
    const init = { headers: this.#headers, ...(body && { method: 'PUT', body: JSON.stringify(body) }) }
    const advice = 'It is safe to repeat the command'
    const response = await retries
      .execute(() => fetch(this.#url + path, { ...init, signal: AbortSignal.timeout(requestMsMax) }))
      .catch((error: Error) => {
        throw new Error(`the service at --url does not answer (${error.cause ?? error}). ${advice}`)
      })
    const { ok, status, headers } = response
    if (ok && headers.get('content-type')?.includes('json')) return (await response.json()) as Reply
    if (ok || status === 404) throw new Error('--url is no order service')
    const answer = `the service answers ${status} ${(await response.text()).slice(0, 300)}`
    throw new Error(
      `${answer}. ${status === 401 || status === 403 ? "Set STAFF_TOKEN to the service's" : advice}`,
    )
  }
}
