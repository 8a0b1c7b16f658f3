/** The verbs `system` and `doctor` on an embedded runtime in virtual time, and on its journal alone. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { offlineApi } from '#runtime/api/verbs/offline-api.ts'
import { groupFindingsOf } from '#runtime/api/verbs/system/findings.ts'
import { LoadHistory, mergeLoads } from '#runtime/core/engine/maintenance/load-history.ts'
import { activity, defineStore, defineWorkflow } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const START = Date.parse('2026-01-01T00:00:00Z')
const letter = defineWorkflow({
  type: 'letter',
  version: '1',
  actors: { mail: activity(async () => 'sent', { queue: 'mail' }) },
  types: { emitted: {} as { type: 'WRITTEN' | 'SEALED' } },
  *run({ mail, emit }, _: { at?: number }) {
    emit({ type: 'WRITTEN' })
    emit({ type: 'SEALED' })
    yield* mail(undefined)
  },
})
const counter = defineStore({
  type: 'counter',
  version: '1',
  create: () => undefined,
  store: { context: { n: 0 }, on: { add: ({ n }) => ({ n: n + 1 }), fail: () => assert.fail('broken') } },
})

function start(t: TestContext) {
  const queues = { mail: { elsewhere: true, concurrency: 5 } }
  const runtime = new VirtualTimeRuntime({
    actors: [letter, counter],
    queues,
    logger: { warn() {}, error() {} },
  })
  t.after(() => runtime.stop())
  return { runtime, api: runtime.engine.api }
}

test('load counts entries and failures in completed periods of the last 15 minutes', async t => {
  const { runtime, api } = start(t)
  const one = runtime.actor(counter, 'c')
  await one.start(undefined)
  await one.send({ type: 'add' })
  assert.deepEqual((await api.system()).load!.samples, [])
  await runtime.advance(60_000)
  await assert.rejects(one.send({ type: 'fail' }))
  await runtime.advance(5_000)
  const samples = async () =>
    (await api.system()).load!.samples.map(one => [one.at - START, one.commands, one.failures])
  assert.deepEqual(await samples(), [
    [0, 2, 0],
    [60_000, 1, 1],
  ])
  await runtime.advance(14 * 60_000)
  assert.deepEqual(await samples(), [[60_000, 1, 1]])
})

test('percentiles are those of all shards together, from when each of them has recorded', () => {
  const entries = (count: number) => Array(count).fill({ outcome: 'applied', command: { kind: 'message' } })
  const [fast, slow] = [new LoadHistory(0), new LoadHistory(1_000)]
  fast.committed(entries(7), 2, 2_000)
  fast.committed(entries(980), 2, 6_000)
  slow.committed(entries(20), 300, 7_000)
  const [sample, ...others] = mergeLoads([fast.view(10_000), slow.view(10_000)]).samples
  assert.deepEqual([sample!.at, sample!.commands, others], [5_000, 1_000, []])
  assert.ok(sample!.p50Ms! > 1.4 && sample!.p50Ms! <= 2, `${sample!.p50Ms}`)
  assert.ok(sample!.p99Ms! > 250 && sample!.p99Ms! < 370, `${sample!.p99Ms}`)
})

test('a queue shows what waits, and whether a worker is connected', async t => {
  const { runtime, api } = start(t)
  const idle = {
    queue: 'mail',
    activity: 'mail',
    isElsewhere: true,
    concurrency: 5,
    hasWorker: false,
    workers: [],
  }
  assert.deepEqual((await api.system()).queues, [{ ...idle, waiting: 0, waitedMs: 0, running: 0, leased: 0 }])
  for (const key of ['a', 'b']) await runtime.actor(letter, key).start({})
  await runtime.advance(30_000)
  assert.deepEqual((await api.system()).queues, [
    { ...idle, waiting: 2, waitedMs: 30_000, running: 0, leased: 0 },
  ])
  await api.poll({ queue: 'mail', max: 1, worker: 'w-1' })
  const { hasWorker, workers, waiting, leased } = (await api.system()).queues![0]!
  assert.deepEqual([hasWorker, workers, waiting, leased], [true, ['w-1'], 1, 1])
})

test('schedules, groups and findings are the same without the runtime', async t => {
  const { runtime, api } = start(t)
  const schedule = (id: string) =>
    runtime.schedule(id, {
      cron: '0 9 * * *',
      timeZone: 'Europe/Berlin',
      start: letter,
      missed: 'last',
      input: {},
    })
  await schedule('daily')
  await (await schedule('held')).pause('holidays')
  await (await schedule('gone')).remove()
  await runtime.consumerGroup('sealed', letter, { events: ['SEALED'] })
  await (await runtime.consumerGroup('gone', letter)).remove()
  await runtime.advance(1_000)
  for (const key of ['a', 'b']) await runtime.actor(letter, key).start({})
  await runtime.actor(letter, 'a').quarantine('suspect')

  const { schedules, groups } = await api.system()
  const ticks = [1, 2, 3].map(day => Date.parse(`2026-01-0${day}T08:00:00Z`))
  assert.deepEqual(
    schedules.map(one => [one.id, one.ticks, one.paused]),
    [
      ['daily', ticks, undefined],
      ['held', [], 'holidays'],
    ],
  )
  assert.deepEqual(
    groups.map(one => [one.name, one.lag]),
    [['sealed', { unread: 2, isPartial: false, oldestAt: START + 1_000 }]],
  )

  runtime.engine.shard.journal.flush()
  const journal = openJournal({ path: runtime.directory, readOnly: true })
  t.after(() => journal.close())
  const atRest = offlineApi({
    journal,
    path: '',
    clock: runtime.clock,
    limits,
    perdure: '0',
    bindings: undefined,
  })
  const stored = await atRest.system()
  assert.deepEqual(
    [stored.schedules, stored.groups, stored.load, stored.queues],
    [schedules, groups, undefined, undefined],
  )
  assert.match(stored.notices[0]!, /load and queues are not known/)
  // Only a runtime knows of workers.
  const unserved = "queues: 'mail' has had no worker for 0 s: letter › mail has 1 waiting attempt"
  for (const one of [api, atRest]) {
    const warnings = (await one.doctor()).filter(({ verdict }) => verdict === 'poor' || verdict === 'bad')
    assert.deepEqual(
      warnings.map(({ about, found }) => `${about}: ${found}`),
      ['quarantined actors: 1 (letter/a)', ...(one === api ? [unserved] : [])],
    )
  }
})

test('a long lag is counted in parts, by successive requests', async t => {
  const { runtime, api } = start(t)
  await runtime.consumerGroup('all', letter)
  for (let from = 0; from < 1_200; from += 300)
    await Promise.all(Array.from({ length: 300 }, (_, n) => runtime.actor(letter, `l-${from + n}`).start({})))
  const lag = async () => (await api.system()).groups[0]!.lag!
  const first = await lag()
  assert.ok(first.isPartial && first.unread < 2_400, JSON.stringify(first))
  await lag()
  assert.deepEqual(await lag(), { unread: 2_400, isPartial: false, oldestAt: START })
})

test('the doctor gives no number for a lag of which nothing is counted', async t => {
  const { runtime, api } = start(t)
  await runtime.consumerGroup('all', letter)
  const system = await api.system()
  const groups = system.groups.map(group => ({ ...group, lag: { unread: 0, isPartial: true } }))
  const [finding] = await groupFindingsOf({ system: async () => ({ ...system, groups }) })
  assert.match(finding!.found, /an unknown number of unhandled events/)
})
