/**
 * The maintenance bench: the latency of asks alone, and beside retention, a filtered list, a compaction and a backup, on one journal of many
 * actors. Asks come at a fixed rate and count from when they were due, so a pause shows in all that it delays.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { assign, setup } from 'xstate'
import { openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import type { Bench, Line } from './bench.ts'
import { commandsPerOrder } from './order-machine.ts'
import { scattered } from './scattered.ts'
import { Latencies, round } from './statistics.ts'

const ACTORS = 1_000_000
const EXPIRING_PER_SECOND = 6_000
const ASKS_PER_SECOND = 2_000
const ASKED = 32
const ACTORS_A_COMMIT = 40
const WARM_UP_MS = 2_000

const machine = setup({
  types: { context: {} as { n: number }, events: {} as { type: 'ADD' } },
}).createMachine({
  id: 'order',
  context: { n: 0 },
  initial: 'open',
  states: { open: { on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } } } },
})

export const maintenanceBench: Bench = {
  name: 'maintenance',
  question: 'the latency of asks beside retention, a list, a compaction and a backup',
  async *run({ actors = ACTORS, seconds, directory, progress }) {
    const path = join(directory, 'maintenance')
    const phaseMs = (seconds * 1000) / 6
    const expiring = Math.round((EXPIRING_PER_SECOND * phaseMs) / 1000)
    progress(`maintenance: writing ${actors} actors, and ${expiring} that expire`)
    await fill(path, actors, expiring)
    const expiresAt = Math.ceil(Date.now() + WARM_UP_MS + phaseMs)
    const order = defineMachine({ machine, version: '1', create: () => undefined, retainMs: expiresAt - T0 })
    await using runtime = (await createRuntime({
      actors: [order],
      path,
      limits: { retentionSweepMs: 250 },
    })) as EmbeddedRuntime
    const ask = (n: number) => runtime.actor(order, `asked-${n % ASKED}`).ask({ type: 'ADD' })
    const phases: Readonly<Record<string, () => Promise<string>>> = {
      nothing: () => delay(expiresAt - Date.now(), ''),
      retention: async () => {
        await delay(phaseMs)
        while ((await runtime.count(order, { status: 'done' })) > 0) await delay(100)
        return `${expiring} actors of ${commandsPerOrder} entries`
      },
      list: async () => {
        let found = 0
        for (const end = Date.now() + phaseMs; Date.now() < end;)
          for await (const _ of runtime.list(order, { state: 'open' })) found++
        return `${found} actors found`
      },
      compact: async () =>
        Object.values(await runtime.compact())
          .map(megabytes)
          .join(' to '),
      backup: async () => megabytes((await runtime.api.backup({ to: join(directory, 'backup') })).bytes),
    }
    await asksBeside(ask, () => delay(WARM_UP_MS, ''))
    let aloneMs: number | undefined
    for (const [beside, work] of Object.entries(phases)) {
      const line = await asksBeside(ask, work)
      aloneMs ??= line.p99Ms
      yield { bench: 'maintenance', beside, ...line, p99OfAlone: round(line.p99Ms / aloneMs) }
    }
  },
}

function megabytes(bytes: number): string {
  return `${round(bytes / 2 ** 20)} MB`
}

async function asksBeside(
  ask: (n: number) => Promise<unknown>,
  work: () => Promise<string>,
): Promise<Line & { p99Ms: number }> {
  const [latencies, began, cpu] = [new Latencies(), performance.now(), process.cpuUsage()]
  const asks: Promise<void>[] = []
  const timer = setInterval(() => {
    for (;;) {
      const dueAt = began + (asks.length * 1000) / ASKS_PER_SECOND
      if (dueAt > performance.now()) return
      asks.push(ask(asks.length).then(() => latencies.note(performance.now() - dueAt)))
    }
  }, 1)
  const done = await work().finally(async () => {
    // The asks that a pause at the very end has delayed.
    await delay(20)
    clearInterval(timer)
  })
  await Promise.all(asks)
  const { user, system } = process.cpuUsage(cpu)
  return {
    done,
    seconds: round((performance.now() - began) / 1000),
    cpuSeconds: round((user + system) / 1e6),
    p50Ms: latencies.percentile(50),
    p99Ms: latencies.percentile(99),
    maxMs: latencies.percentile(100),
  }
}

async function fill(path: string, actors: number, expiring: number): Promise<void> {
  const limits = { walBytesMax: 256 * 2 ** 20, materializeSliceEntriesMax: 8_192 }
  const journal = openJournal({
    path,
    limits,
    holder: { ...thisProcess(), since: Date.now() },
    durability: 'normal',
  })
  const state = new Uint8Array(200)
  const entriesOf = (n: number) => {
    const hasEnded = n < expiring
    return Array.from({ length: hasEnded ? commandsPerOrder : 1 }, () => ({
      address: `order/${scattered(n)}`,
      at: T0 + Math.floor((n * 1000) / EXPIRING_PER_SECOND),
      record: { version: '1', status: hasEnded ? ('done' as const) : ('active' as const), state },
      index: { value: !hasEnded && n % 10 === 0 ? 'open' : 'closed' },
    }))
  }
  for (let from = 0; from < expiring + actors;) {
    const length = Math.min(
      expiring + actors - from,
      ACTORS_A_COMMIT * (from < expiring ? 1 : commandsPerOrder),
    )
    await journal.append(
      new CommitMaker(journal.position).make(Array.from({ length }, () => entriesOf(from++)).flat()),
    )
  }
  journal.close()
}
