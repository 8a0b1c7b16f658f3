/** How the benches of the order service send it orders, and read its CPU time. */
import { readFileSync } from 'node:fs'
import { type Agent, request } from 'node:http'
import { join } from 'node:path'
import type { Purchase } from '#apps/demo/purchases.ts'
import { LIVE_SETTINGS, type OrderService } from '#test/support/order-service.ts'
import { root } from '#test/support/root.ts'
import { until } from '#test/support/until.ts'

/** The order service as the package has it, which runs on the bundle. */
export const ORDERS_BUILD = join(root, 'dist/orders')
export const MAIN = join(ORDERS_BUILD, 'service/main.js')
/** The flags with which the service's `npm start` runs Node.js, other than the one that loads its settings. */
export const NODE_FLAGS: readonly string[] = readFileSync(join(root, 'apps/orders/package.json'), 'utf8')
  .match(/"start": "node (.*?) --import/)![1]!
  .split(' ')
export const SIGNAL_KEY = 'a secret of the bench'

export type SignalsOf = (round: number, n: number) => object | undefined

/** The signals of the order `n` of a round. A busy value has a tenth of all orders, as a company's IP address may. */
export const SIGNALS: Record<string, SignalsOf> = {
  none: () => undefined,
  new: (round, n) => ({ card: `${round}-${n}`, email: `${round}-${n}@example.com`, ip: `10.${round}.${n}` }),
  // Under these names no rule asks a person, so the orders take the same way as the others.
  busy: (_, n) => ({ terminal: `${n % 10}`, address: `${n % 10}`, ip: `10.0.0.${n % 10}` }),
}

export async function cpuMsWhenIdle(...services: OrderService[]): Promise<number> {
  await idleOf(services[0]!)
  let seconds = 0
  for (const service of services) {
    const metrics = await service.metrics()
    seconds += Number(/^process_cpu_seconds_total\S* (\S+)/m.exec(metrics)?.[1])
  }
  return 1_000 * seconds
}

export function idleOf(service: OrderService): Promise<true> {
  const working = () => service.get<{ actors: unknown[] }>('/actors?type=order&tag=working&limit=1')
  return until(async () => (await working()).actors.length === 0 || undefined)
}

/** Not by `fetch`, which would take much of the CPU that the service needs. */
export function post(
  url: string,
  agent: Agent,
  { orderId, event: { customer, items, payments } }: Purchase,
  signals?: object,
): Promise<void> {
  const amount = payments.reduce((sum, { value }) => sum + value, 0)
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${LIVE_SETTINGS.SHOP_TOKEN}` }
  const options = { method: 'POST', agent, headers }
  return new Promise((resolve, reject) => {
    request(`${url}/orders?wait=verdict`, options, response => {
      if (response.statusCode !== 200) reject(new Error(`${orderId} got ${response.statusCode}`))
      response.resume().on('end', resolve)
    })
      .on('error', reject)
      .end(JSON.stringify({ orderId, customer, amount, items, signals }))
  })
}
