/** Generated sequences of pause, downtime, trigger, backfill and change give the ticks of a reference table. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#machines/index.ts'
import { Random } from '#test/simulation/random.ts'
import { isSoak } from '#test/support/effort.ts'
import { assertReplays, crashFor, deadLetters, engineFixture } from '#test/support/engine-fixture.ts'
import { type TablePlan, TickTable } from '#test/support/tick-table.ts'

const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { events: {} as { type: 'DONE' } },
  *run({ receive }, _: { at: number; release: number }) {
    yield* receive('DONE')
  },
})
const CRONS: Record<number, string> = { 600: '*/10 * * * *', 900: '0/15 * * * *', 3600: '@hourly' }
const MISSED = ['last', 'all', 'skip'] as const
const OVERLAPS = ['skip', 'queue', 'allow'] as const
const WEIGHTS = { advance: 5, end: 7, downtime: 2, deploy: 1, pause: 2, trigger: 1, backfill: 2, change: 1 }

const keyOf = (actor: number | string) =>
  typeof actor === 'string' ? actor : `s-${new Date(actor * 1_000).toISOString().replace('.000', '')}`

async function compare(seed: number, first: Omit<TablePlan, 'every'>): Promise<void> {
  const random = new Random(seed, JSON.stringify(first))
  const every = () => Number(random.pick(Object.keys(CRONS)))
  await using runtime = await engineFixture([job])
  const table = new TickTable({ ...first, every: every() }, runtime.clock.now() / 1_000)
  let release = 0
  const set = ({ every, ...plan }: TablePlan) =>
    runtime.schedule('s', { ...plan, cron: CRONS[every]!, start: job, input: { release: release++ } })
  const schedule = await set(table.plan)
  const steps = {
    async advance(seconds: number) {
      table.advance(seconds)
      await runtime.advance(seconds * 1_000)
    },
    async downtime(seconds: number) {
      table.downtime(seconds)
      await crashFor(runtime, seconds * 1_000)
    },
    /** The change arrives before the timer of the missed tick. */
    async deploy(seconds: number) {
      table.downtime(seconds)
      table.change({ ...table.plan, every: every() })
      runtime.engine.shard.host.kill()
      runtime.clock.moveTo(table.now * 1_000)
      runtime.engine.restart()
      await set(table.plan)
    },
    async end() {
      for (const actor of random.chance(0.5) ? [...table.active] : [...table.active].slice(-1)) {
        table.end(actor)
        const handle = runtime.actor(job, keyOf(actor))
        await (random.chance(0.7) ? handle.send({ type: 'DONE' }) : handle.terminate('by chance'))
        await runtime.advance(0)
      }
    },
    async pause() {
      table.setPaused(!table.isPaused)
      await (table.isPaused ? schedule.pause('by chance') : schedule.resume())
    },
    trigger: async () => table.trigger(await schedule.trigger()),
    async backfill(seconds: number) {
      const from = table.now - random.between(0, 12) * 900
      const count = await schedule.backfill(new Date(from * 1_000), new Date((from + seconds) * 1_000))
      assert.equal(count, table.backfill(from, from + seconds), log.join(', '))
    },
    async change() {
      table.change({ every: every(), missed: random.pick(MISSED), overlap: random.pick(OVERLAPS) })
      await set(table.plan)
    },
  }
  const log = [`seed ${seed}`]
  for (let left = 30; left > 0; left--) {
    const step = random.weighted(WEIGHTS)
    const seconds = random.between(1, 12) * random.pick([30, 300, 300])
    log.push(`${step} ${seconds}`)
    await steps[step](seconds)
    await runtime.advance(0)
    const started: string[] = []
    for await (const { key } of runtime.list(job)) started.push(key)
    assert.deepEqual(started, [...table.started].map(keyOf).sort(), log.join(', '))
    for await (const { started, skipped, failed, next } of runtime.schedules())
      assert.deepEqual(
        [started, skipped, failed, next && next.getTime() / 1_000],
        [table.started.size, table.skipped, 0, table.next],
        log.join(', '),
      )
  }
  assertReplays(runtime)
  assert.deepEqual(deadLetters(runtime), [])
}

for (const missed of MISSED)
  for (const overlap of OVERLAPS)
    test(`a schedule with missed '${missed}' and overlap '${overlap}' agrees with the table`, async () => {
      for (let seed = 1; seed <= (isSoak ? 200 : 1); seed++) await compare(seed, { missed, overlap })
    })
