/**
 * The search bench: the time to the first page of a search among very many actors, and the latency of asks while lists
 * scan all of them. The searched actors are written directly to the journal; the asked actors are real.
 */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { assign, setup } from 'xstate'
import { openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { createRuntime, defineMachine, type Query, type Runtime } from '#runtime/index.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import type { Bench, Line } from './bench.ts'
import { payment, viewTimes } from './console-views.ts'
import { markIndexed } from './fill.ts'
import { scattered } from './scattered.ts'
import { Latencies, median, round } from './statistics.ts'

const ACTORS = 1_000_000
const CUSTOMERS = 5_000
const TOTALS = 100_003
const ACTORS_A_COMMIT = 256
const PAGE = 100
const PAGES = 50
const ASKED = 32
const PAGE_MS_MAX = 20

const order = defineMachine({
  machine: setup({
    types: {
      context: {} as { customer: string; total: number },
      events: {} as { type: 'ADD' },
    },
  }).createMachine({
    id: 'order',
    context: { customer: 'nobody', total: 0 },
    initial: 'open',
    states: {
      open: { on: { ADD: { actions: assign({ total: ({ context }) => context.total + 1 }) } } },
      done: {},
    },
  }),
  version: '1',
  create: () => undefined,
  attributes: ({ context: { customer, total } }) => ({ customer, total }),
})

type Search = Query<{ customer: string; total: number }>

/** The queries by name; `n` varies their parameters. */
const searches: Readonly<Record<string, (n: number) => Search>> = {
  customer: n => ({ where: { customer: `c-${(n * 7) % CUSTOMERS}` } }),
  customerAndTotal: n => ({ where: { customer: `c-${(n * 7) % CUSTOMERS}`, total: { gt: TOTALS / 2 } } }),
  fewTotals: n => ({ where: { total: { gte: n * 100, lt: n * 100 + 50 } } }),
  manyTotals: n => ({ where: { total: { gt: n * 100 } } }),
  ordered: n => ({ where: { total: { lt: TOTALS - n * 100 } }, orderBy: '-total' }),
  customerOrdered: n => ({ where: { customer: `c-${(n * 11) % CUSTOMERS}` }, orderBy: 'total' }),
  state: () => ({ state: 'open', status: 'active' }),
}

export const searchBench: Bench = {
  name: 'search',
  question:
    "how soon a search among many actors answers, the latency of asks beside it, and the console's views",
  async *run({ actors = ACTORS, seconds, directory, progress }) {
    const path = join(directory, 'search')
    await fill(path, actors, share => progress(`search: ${share} of ${actors} actors`))
    const runtime = await createRuntime({
      authorize: () => true,
      actors: [order, payment],
      path,
      logger: { warn() {}, error: console.error },
    })
    try {
      progress('search: first pages')
      const pages: Record<string, number> = {}
      for (const [name, search] of Object.entries(searches))
        Object.assign(pages, await firstPages(runtime, name, search))
      progress(`search: asks alone, then beside lists, ${seconds} s in all`)
      const alone = await asked(runtime, (seconds * 1000) / 2, false)
      const beside = await asked(runtime, (seconds * 1000) / 2, true)
      progress("search: the console's views")
      const views = await viewTimes(runtime, n =>
        runtime.actor(order, `changed-${scattered(n % 20_000)}`).send({ type: 'ADD' }),
      )
      const holdsPages = Object.values(pages).every(ms => ms <= PAGE_MS_MAX)
      yield {
        bench: 'search',
        actors,
        ...pages,
        holdsPages,
        ...named('alone', alone),
        ...named('beside', beside),
        ...views,
      }
    } finally {
      await runtime.stop()
    }
  },
}

async function fill(path: string, actors: number, told: (share: string) => void): Promise<void> {
  const journal = openJournal({ path, holder: { ...thisProcess(), since: Date.now() }, durability: 'normal' })
  const maker = new CommitMaker()
  const state = new Uint8Array(300)
  for (let from = 0; from < actors; from += ACTORS_A_COMMIT) {
    if (from % (ACTORS_A_COMMIT * 400) === 0) told(String(from))
    const some = Array.from({ length: Math.min(ACTORS_A_COMMIT, actors - from) }, (_, at) => from + at)
    await journal.append(
      maker.make(
        some.map(n => ({
          address: `order/${scattered(n)}`,
          record: { version: order.version, status: n % 10 === 0 ? 'active' : 'done', state },
          index: {
            value: n % 10 === 0 ? 'open' : 'done',
            attributes: { customer: `c-${n % CUSTOMERS}`, total: n % TOTALS },
          },
        })),
      ),
    )
  }
  markIndexed(journal, order)
  journal.materialize()
  journal.close()
}

/** The median time to the first page, and the mean CPU time of a page. */
async function firstPages(
  runtime: Runtime,
  name: string,
  search: (n: number) => Search,
): Promise<Record<string, number>> {
  const times: number[] = []
  const before = process.cpuUsage()
  for (let n = 0; n < PAGES; n++) {
    const began = performance.now()
    for await (const _ of runtime.list(order, { ...search(n), limit: PAGE }));
    times.push(performance.now() - began)
  }
  const { user, system } = process.cpuUsage(before)
  return { [`${name}Ms`]: round(median(times)), [`${name}CpuMs`]: round((user + system) / 1000 / PAGES) }
}

/** Asks some actors continuously, with or without concurrent list scans, and returns the latencies. */
async function asked(runtime: Runtime, ms: number, isSearched: boolean): Promise<Latencies> {
  const latencies = new Latencies()
  let isOver = false
  const ask = async (n: number) => {
    const actor = runtime.actor(order, `asked-${n}`)
    while (!isOver) {
      const began = performance.now()
      await actor.ask({ type: 'ADD' })
      latencies.note(performance.now() - began)
    }
  }
  const search = async () => {
    while (!isOver)
      for await (const _ of runtime.list(order, { state: 'open', where: { total: { gt: 10 } } }))
        if (isOver) break
  }
  const all = Promise.all([
    ...Array.from({ length: ASKED }, (_, n) => ask(n)),
    ...(isSearched ? [search()] : []),
  ])
  await delay(ms)
  isOver = true
  await all
  return latencies
}

function named(when: string, latencies: Latencies): Line {
  return {
    [`${when}Asks`]: latencies.count,
    [`${when}P50Ms`]: latencies.percentile(50),
    [`${when}P99Ms`]: latencies.percentile(99),
  }
}
