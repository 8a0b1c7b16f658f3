/**
 * The source bench: `--entries` events reach `--actors` actors by direct sends, with and without ids, and then from the backlog of a
 * stream. With `--shards` the runtime is a member. The memory is measured after each tenth, and must not follow the backlog.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { streamSource } from '#runtime/addons/source/index.ts'
import { createRuntime, defineStore, type Runtime } from '#runtime/index.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream } from '#test/support/source-fixture.ts'
import type { Bench, BenchOptions } from './bench.ts'
import { round } from './statistics.ts'

const IN_FLIGHT = 1_024
const WINDOWS = 10
const WAYS = ['sends', 'sends with ids', 'source'] as const

const account = defineStore({
  type: 'account',
  version: '1',
  create: () => undefined,
  store: {
    context: { cents: 0 },
    on: { pay: ({ cents }, event: { cents: number }) => ({ cents: cents + event.cents }) },
  },
})

export const sourceBench: Bench = {
  name: 'source',
  question: 'how fast a source is beside direct sends, and whether its memory is flat behind a backlog',
  async *run(options) {
    const { entries, actors = 1_000, syncAlways = false } = options
    const ends: (() => unknown)[] = []
    const scope = { after: (end: unknown) => void ends.unshift(end as () => unknown) }
    try {
      const { url } = await serverFor(scope, { cores: 1, syncAlways })
      const { publish } = await rawStream(scope, url)
      options.progress(`publishing ${entries} messages`)
      for (let from = 0; from < entries; from += IN_FLIGHT)
        await publish(
          Array.from({ length: Math.min(IN_FLIGHT, entries - from) }, (_, index) =>
            JSON.stringify({ key: `a-${(from + index) % actors}`, cents: 1 }),
          ),
        )
      let direct: number | undefined
      for (const way of WAYS) {
        const figures = await measure(way, url, { ...options, actors })
        direct ??= figures.perSecond
        yield {
          bench: 'source',
          way,
          syncAlways,
          events: entries,
          percentOfSends: round((100 * figures.perSecond) / direct),
          ...figures,
        }
      }
    } finally {
      for (const end of ends) await end()
    }
  },
}

async function measure(
  way: (typeof WAYS)[number],
  servers: string,
  { entries, actors, shards, directory }: BenchOptions & { actors: number },
) {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const name = `way${WAYS.indexOf(way)}`
  let taken = 0
  const source = streamSource({
    name,
    servers,
    stream: 'ORDERS',
    route(message, to) {
      const { key, cents } = message.json<{ key: string; cents: number }>()
      to.actor(account, key).send({ type: 'pay', cents })
      taken = message.sequence
    },
  })
  await using runtime = await createRuntime({
    actors: [account],
    path: join(directory, name),
    sources: way === 'source' ? [source] : [],
    ...(shards && { cluster: { servers, name, shards } }),
  })
  const send = async () => {
    while (taken < entries)
      await runtime
        .actor(account, `a-${taken++ % actors}`)
        .send({ type: 'pay', cents: 1 }, way === 'sends' ? undefined : { id: `pay-${taken}` })
  }
  const sending = Promise.all(Array.from({ length: way === 'source' ? 0 : IN_FLIGHT }, send))
  const [heapMb, rssMb]: [number[], number[]] = [[], []]
  let start = { at: 0, position: 0 }
  for (let window = 1; window <= WINDOWS; window++) {
    while (taken < (entries * window) / WINDOWS) await delay(10)
    const before = performance.now()
    collect()
    start.at += performance.now() - before
    heapMb.push(round(process.memoryUsage().heapUsed / 2 ** 20))
    rssMb.push(round(process.memoryUsage.rss() / 2 ** 20))
    // The first tenth warms up.
    if (window === 1) start = { position: await positionOf(runtime), at: performance.now() }
  }
  await sending
  const end = entries + Math.min(actors, entries)
  while ((await positionOf(runtime)) < end) await delay(5)
  const perSecond = round(((end - start.position) * 1000) / (performance.now() - start.at))
  assert.equal(
    (await runtime.actor(account, 'a-0').getSnapshot())?.context.cents,
    Math.ceil(entries / actors),
  )
  return { perSecond, heapMb, rssMb }
}

async function positionOf(runtime: Runtime): Promise<number> {
  return (await runtime.stats()).position
}
