/**
 * The round-trips bench: a member and a client reach NATS through a link with a long delay, so that the time of a request counts its
 * round trips. The server has no replicas.
 */
import { connect, createRuntime, defineStore, defineWorkflow, step } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Link } from '#test/support/faults/link.ts'
import { memberLimits as limits } from '#test/support/timeouts.ts'
import type { Bench } from '../bench.ts'

const ROUND_TRIP_MS = 200
const TRIES = 5

const counter = defineStore({
  type: 'counter',
  version: '1',
  create: () => undefined,
  store: { context: { count: 0 }, on: { ADD: ({ count }) => ({ count: count + 1 }) } },
})
const job = defineWorkflow({
  type: 'job',
  version: '1',
  *run(_, steps: number) {
    for (let n = 0; n < steps; n++) yield* step('work', async () => n)
  },
})

export const roundTripsBench: Bench = {
  name: 'round-trips',
  question: "how many round trips to NATS a client's request takes",
  async *run({ directory }) {
    const server = await startNatsServer()
    const link = await Link.to(server.port)
    try {
      const [actors, servers] = [[counter, job], link.url]
      await using _member = await createRuntime({
        actors,
        limits,
        path: directory,
        cluster: { servers, shards: 1 },
      })
      await using client = await connect({ actors, limits, servers })
      const run = (steps: number) => (n: number) =>
        client.actor(job, `${steps}-${n}`).start(steps, { until: 'done' })
      const requests: Record<string, (n: number) => Promise<unknown>> = {
        send: () => client.actor(counter, 'c').send({ type: 'ADD' }),
        getSnapshot: () => client.actor(counter, 'c').getSnapshot(),
        'a workflow of one step': run(1),
        'a workflow of four steps': run(4),
      }
      await link.slow(ROUND_TRIP_MS / 2)
      for (const [request, make] of Object.entries(requests))
        yield {
          bench: 'round-trips',
          request,
          roundTrips: Math.round((await fastestMs(make)) / ROUND_TRIP_MS),
        }
      await link.slow(0)
    } finally {
      await link.close()
      await server.stop()
    }
  },
}

async function fastestMs(make: (n: number) => Promise<unknown>): Promise<number> {
  let fastest = Number.POSITIVE_INFINITY
  for (let n = 0; n < TRIES; n++) {
    const began = performance.now()
    await make(n)
    fastest = Math.min(fastest, performance.now() - began)
  }
  return fastest
}
