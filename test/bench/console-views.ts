/** A part of the search bench: how long the requests of the console's views take while actors change and some are retrying. */

import { setTimeout as delay } from 'node:timers/promises'
import { activity, defineWorkflow, type Runtime } from '#runtime/index.ts'
import type { Line } from './bench.ts'
import { inFlight } from './in-flight.ts'
import { scattered } from './scattered.ts'
import { round } from './statistics.ts'

const CHANGES_A_SECOND = 5_000
const RETRYING = 5_000
const ROUNDS = 5

const ROUTES = {
  problems: '/problems',
  newest: '/actors?order=newest&limit=50',
  prefix: '/actors?type=order&prefix=ab&order=newest&limit=50',
  attribute: '/actors?type=order&order=newest&limit=50&where={"customer":"c-7"}',
  longest: '/actors?type=order&state=open&status=active&order=longest&limit=50',
  count: '/actors/count?type=order&prefix=a&upTo=10000',
  completion: '/suggestions/order?attribute=customer&prefix=c-1',
  states: '/states/order',
  stats: '/stats',
  system: '/system',
  audit: '/audit',
  timeline: `/actors/payment/${scattered(7)}/timeline`,
}

const charge = activity(() => Promise.reject(new Error('the gateway is down')), {
  retry: { initialMs: '1h', maxMs: '1h' },
})

export const payment = defineWorkflow({
  type: 'payment',
  version: '1',
  actors: { charge },
  *run({ charge }) {
    yield* charge(undefined)
  },
})

/** Returns the slowest of several requests for each view. @param change changes the actor of that number. */
export async function viewTimes(runtime: Runtime, change: (n: number) => Promise<unknown>): Promise<Line> {
  const start = (n: number) => runtime.actor(payment, scattered(n)).start(undefined)
  await inFlight(RETRYING, 128, start, () => {})
  const began = performance.now()
  const seconds = () => (performance.now() - began) / 1000
  let changes = 0
  let isOver = false
  const load = Array.from({ length: 512 }, async () => {
    while (!isOver) await (changes < seconds() * CHANGES_A_SECOND ? change(changes++) : delay(20))
  })
  const slowest: Record<string, number> = {}
  for (let n = 0; n < ROUNDS; n++) {
    await delay(1_000)
    for (const [name, route] of Object.entries(ROUTES))
      slowest[`${name}ViewMs`] = Math.max(slowest[`${name}ViewMs`] ?? 0, await timeOf(runtime, route))
  }
  const changesPerSecond = round(changes / seconds())
  isOver = true
  await Promise.all(load)
  return { changesPerSecond, ...slowest }
}

async function timeOf(runtime: Runtime, route: string): Promise<number> {
  const began = performance.now()
  const response = await runtime.fetch(new Request(`http://localhost${route}`))
  const body = await response.text()
  if (!response.ok) throw new Error(`${route}: ${body}`)
  return round(performance.now() - began)
}
