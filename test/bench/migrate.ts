/** The migrate bench: a batch upgrades many active actors while they get events, first with a `migrate` that fails. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime, defineMachine, type Runtime } from '#runtime/index.ts'
import { orderV1 as fixture, machineV2 } from '#test/support/versioned-orders.ts'
import type { Bench, Line } from './bench.ts'
import { Latencies, round } from './statistics.ts'

const ACTORS = 50_000
const STARTS_AT_ONCE = 1_000
const CLIENTS = 32

const orderV1 = defineMachine({ machine: fixture.machine, version: '1' })

const orderV2 = defineMachine({
  machine: machineV2,
  version: '2',
  previous: [orderV1],
  attributes: ({ context }) => ({ cents: context.cents }),
  migrate: ({ context }) => ({ value: 'approval', context: { cents: context.euros * 100 } }),
})

const failing = defineMachine({
  machine: machineV2,
  version: '2-failing',
  previous: [orderV1],
  migrate: () => {
    throw new Error('a mistake')
  },
})

export const migrateBench: Bench = {
  name: 'migrate',
  question: 'how fast a batch upgrades active actors, and the latency of their events meanwhile',
  async *run({ actors = ACTORS, directory, progress }) {
    const path = join(directory, 'migrate')
    const added = new Uint32Array(actors)
    {
      await using runtime = await createRuntime({ actors: [orderV1], path })
      for (let from = 0; from < actors; from += STARTS_AT_ONCE) {
        const length = Math.min(STARTS_AT_ONCE, actors - from)
        await Promise.all(
          Array.from({ length }, (_, n) => runtime.actor(orderV1, `${from + n}`).start({ euros: 0 })),
        )
      }
      yield {
        bench: 'migrate',
        migrate: 'none',
        actors,
        ...(await underLoad(runtime, added, () => delay(3_000, {}))),
      }
    }
    for (const [migrate, order] of [
      ['fails', failing],
      ['works', orderV2],
    ] as const) {
      progress(`migrate: with a function that ${migrate}`)
      await using runtime = await createRuntime({ actors: [order], path })
      const figures = await underLoad(runtime, added, async () => {
        const batch = await runtime.batch(migrate, order, { version: '1' }, { upgrade: true })
        return { ...(await batch.output()) }
      })
      const wrong = await countWrong(runtime, added, migrate === 'works')
      yield { bench: 'migrate', migrate, actors, ...figures, wrong }
    }
  },
}

/** @param added counts the events of each actor */
async function underLoad(runtime: Runtime, added: Uint32Array, work: () => Promise<Line>): Promise<Line> {
  const latencies = new Latencies()
  let [isOver, sent] = [false, 0]
  const client = async (): Promise<void> => {
    while (!isOver) {
      const [n, began] = [(sent++ * 7_919) % added.length, performance.now()]
      await runtime.actor(orderV1, `${n}`).send({ type: 'ADD' })
      added[n]!++
      latencies.note(performance.now() - began)
    }
  }
  const [began, cpu] = [performance.now(), process.cpuUsage()]
  const clients = Promise.all(Array.from({ length: CLIENTS }, client))
  const outcome = await work()
  isOver = true
  await clients
  const { user, system } = process.cpuUsage(cpu)
  return {
    seconds: round((performance.now() - began) / 1000),
    cpuSeconds: round((user + system) / 1e6),
    events: sent,
    eventP50Ms: latencies.percentile(50),
    eventP99Ms: latencies.percentile(99),
    ...outcome,
  }
}

/** Counts the actors whose version, number of entries or total does not match their events and the upgrade. */
async function countWrong(runtime: Runtime, added: Uint32Array, isUpgraded: boolean): Promise<number> {
  let right = 0
  for await (const { key, seq, attributes } of runtime.list(orderV2, { version: isUpgraded ? '2' : '1' })) {
    const events = added[Number(key)]!
    if (isUpgraded ? seq === events + 2 && attributes.cents === events * 100 : seq === events + 1) right++
  }
  return added.length - right
}
