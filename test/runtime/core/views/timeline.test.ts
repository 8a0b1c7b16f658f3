/** The timeline of each kind of actor, with and without its code, and reading a history from its end. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { pino } from 'pino'
import { createMachine, setup } from 'xstate'
import type { Api } from '#actors/contract/contract.ts'
import type { TimelineRow } from '#actors/contract/timeline.ts'
import { limits, limitsWith } from '#actors/limits/limits.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { controlApi } from '#runtime/api/control/control-api.ts'
import { offlineApi } from '#runtime/api/verbs/offline-api.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { redactingApi } from '#runtime/core/views/redaction.ts'
import {
  type AnyDefinition,
  activity,
  createWorker,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  starts,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { isSoak } from '#test/support/effort.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const retry = { attempts: 5, initialMs: 60_000, factor: 1 }
const charge = activity(
  async ({ input, attempt }: { input: { failures: number }; attempt: number }) => {
    if (attempt <= input.failures) throw new Error(`declined ${attempt}`)
    return 'ch-1'
  },
  { retry },
)
const machine = setup({ types: { input: {} as { failures: number } }, actors: { charge } }).createMachine({
  context: ({ input }) => input,
  initial: 'review',
  states: {
    review: { on: { APPROVE: 'charging' }, after: { 3600000: 'closed' } },
    charging: {
      invoke: { src: 'charge', input: ({ context }) => ({ failures: context.failures }), onDone: 'closed' },
    },
    closed: { type: 'final' },
  },
})
const v1 = defineMachine({ type: 'order', version: '1', machine })
const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  *run({ receive }, _: { to: string }) {
    yield* receive('PACKED' as never)
    return 'packed'
  },
})
const trip = defineWorkflow({
  type: 'trip',
  version: '1',
  actors: { parcel, ship: starts(parcel), book: each(charge, { concurrency: 1 }), charge },
  *run(steps) {
    try {
      yield* steps.book([{ failures: 0 }, { failures: 1 }])
      yield* steps.sleep(1_000)
      yield* steps.all([steps.parcel({ to: 'Ann' }), steps.ship({ key: steps.key, input: { to: 'Bo' } })])
    } finally {
      yield* steps.charge({ failures: 1 })
    }
  },
})
const counter = { context: { n: 0 }, on: { ADD: ({ n }: { n: number }) => ({ n: n + 1 }) } }
const tally = defineStore({ type: 'tally', version: '1', store: counter })
const short = defineStore({ type: 'short', version: '1', store: counter, keep: { entries: 10 } })
const hanging = defineWorkflow({
  type: 'hanging',
  version: '1',
  actors: {
    work: activity(({ attempt }) => (attempt === 1 ? new Promise(() => {}) : Promise.resolve(attempt))),
  },
  *run({ work }) {
    return yield* work(undefined)
  },
})

const actors = [v1, parcel, trip, tally, short, hanging]
const runtime = new VirtualTimeRuntime({
  actors,
  activityWaitMs: 50,
  logger: pino({ level: 'silent' }),
})
const { api } = runtime.engine
after(async () => {
  const { differences } = verifyJournal(runtime.engine.shard.journal, new Bindings(actors), limits)
  await runtime.stop()
  assert.deepEqual(differences, [])
})

function atRest(
  definitions?: AnyDefinition[],
  journal: Journal = runtime.engine.shard.journal,
  own = limits,
): Api {
  const bindings = definitions && new Bindings(definitions)
  return offlineApi({ journal, path: '', clock: new SystemClock(), limits: own, perdure: '0', bindings })
}

/** `kind name first-last status [attempts]` */
function line({
  kind,
  name,
  task,
  seq = '?',
  endSeq = '',
  status,
  attempts,
}: Omit<TimelineRow, 'seq' | 'endSeq'> & { seq?: unknown; endSeq?: unknown }) {
  const bars = attempts?.map(one => `${one.seq ?? '?'}-${one.endSeq ?? ''} ${one.status}`).join(', ')
  return `${kind} ${name}${task === undefined ? '' : `[${task}]`} ${seq}-${endSeq} ${status}${bars ? ` [${bars}]` : ''}`
}

const rowsOf = async (address: string, from = api, window = {}) =>
  (await from.timeline({ address, ...window })).rows

async function charged(key: string, failures: number): Promise<string> {
  const order = runtime.actor(v1, key)
  await order.start({ failures })
  await order.send({ type: 'APPROVE' })
  await runtime.advance(0)
  return `order/${key}`
}

test('a machine has a row for each state, timer and activity, and a bar for each attempt', async () => {
  const address = await charged('o-1', 2)
  const [pending] = (await api.get({ address }))!.pending!
  assert.match(pending!.stack!, /timeline\.test/)
  assert.deepEqual((await atRest().get({ address }))!.pending![0]!.stack, pending!.stack)
  const waiting = (await rowsOf(address)).at(-1)!
  assert.deepEqual([waiting.status, waiting.dueAt], ['waiting', pending!.dueAt])
  await runtime.advance('5m')
  const rows = await rowsOf(address)
  assert.deepEqual(rows.map(line), [
    'event start 1-1 done',
    'state review 1-2 done',
    'timer xstate.after.3600000.(machine).review 1-2 stopped',
    'event APPROVE 2-2 done',
    'state charging 2-7 done',
    'activity charge 2-7 done [2-3 failed, 4-5 failed, 6-7 done]',
    'state closed 7-7 done',
    'end done 7-7 done',
  ])
  const { input, output, error, attempts } = rows[5]!
  assert.deepEqual([input, output, error], [{ failures: 2 }, 'ch-1', undefined])
  assert.deepEqual(
    attempts!.map(one => one.error?.message),
    ['declined 1', 'declined 2', undefined],
  )
  assert.match(attempts![1]!.error!.stack!, /timeline\.test/)
  assert.equal(attempts![1]!.startedAt, pending!.dueAt)
  assert.deepEqual(await rowsOf(address, atRest(actors)), rows)

  const middle = await rowsOf(address, api, { after: 4, limit: 2 })
  assert.deepEqual(middle.map(line), [
    'state charging ?- running',
    'activity charge ?- running [?-5 failed, 6- running]',
  ])
  assert.deepEqual([middle[1]!.key, middle[1]!.input], [rows[5]!.key, input])
})

test('without the code, or with other code, the entries alone give the rows', async () => {
  const address = await charged('o-2', 1)
  await runtime.advance('5m')
  const other = defineMachine({ type: 'order', version: '1', machine: createMachine({}) })
  const { rows, incomplete } = await atRest().timeline({ address })
  assert.match(incomplete!, /the definition of 'order' is not loaded/)
  assert.deepEqual(rows.map(line).slice(3, 6), [
    'state charging 2-5 done',
    'activity charge 2-5 done [?-3 failed, 4-5 done]',
    'state closed 5- done',
  ])
  assert.equal(rows.at(-1)!.kind, 'end')
  const changed = await atRest([other]).timeline({ address })
  assert.match(changed.incomplete!, /another result with the present code/)
  assert.deepEqual(
    changed.rows.find(({ kind }) => kind === 'activity'),
    rows[4],
  )
})

test('a workflow has its items, timers, children and started actors, and the reason of its cancellation', async () => {
  const address = 'trip/t-1'
  await runtime.actor(trip, 't-1').start(undefined)
  await runtime.advance('5m')
  assert.equal((await api.get({ address }))!.pending![0]!.actor, 'parcel/t-1')
  assert.equal((await api.get({ address: 'parcel/t-1' }))!.startedBy, address)
  await api.send({ address: 'parcel/t-1', event: { type: 'PACKED' } })
  await api.cancel({ address, reason: 'the customer is ill' })
  await runtime.advance(0)
  const cleaning = (await api.get({ address }))!
  assert.deepEqual([cleaning.status, cleaning.cancelled], ['active', 'the customer is ill'])
  await runtime.advance('5m')
  const rows = await rowsOf(address)
  assert.deepEqual(
    rows.map(row =>
      line(row)
        .replace(/ [\d?]+-\d* /, ' ')
        .replace(/\[\d+-.*/, `(${row.attempts?.length})`),
    ),
    [
      'event start done',
      'activity book[0] done (1)',
      'activity book[1] done (2)',
      'timer sleep done',
      'actor ship done',
      'child parcel stopped',
      'operation cancel done',
      'activity charge done (2)',
      'end cancelled stopped',
    ],
  )
  assert.equal(rows[2]!.attempts![0]!.seq, rows[1]!.endSeq, 'an item begins when it gets its turn')
  assert.deepEqual([rows[4]!.actor, rows[4]!.input, rows[4]!.output], ['parcel/t-1', { to: 'Bo' }, 'packed'])
  assert.deepEqual([rows[5]!.actor, rows[5]!.input], ['trip/t-1/parcel', { to: 'Ann' }])
  assert.deepEqual((await rowsOf('parcel/t-1')).map(line), [
    'event start 1-1 done',
    'wait PACKED 1-2 done',
    'event PACKED 2-2 done',
    'end done 2-2 done',
  ])
})

test('a reset ends the work that it undoes, also a termination, and a fork begins with its state', async () => {
  const address = await charged('o-3', 9)
  await api.terminate({ address, reason: 'fraud' })
  assert.equal((await api.get({ address }))!.terminated, 'fraud')
  await api.reset({ address, toSeq: 1, reason: 'a mistake', rerun: true })
  assert.equal((await api.get({ address }))!.terminated, undefined)
  assert.deepEqual((await rowsOf(address)).map(line).slice(4), [
    'state charging 2-4 stopped',
    'activity charge 2-4 stopped [2-3 failed]',
    'operation terminate 4-4 done',
    'end terminated 4-4 stopped',
    'operation reset 5-5 done',
    'state review 5- running',
    'timer xstate.after.3600000.(machine).review 5- running',
  ])
  await api.fork({ address, key: 'o-4', atSeq: 2, rerun: true })
  const [fork, ...rest] = await rowsOf('order/o-4', api, { limit: 1, after: 0 })
  assert.equal(fork!.actor, address)
  assert.deepEqual(rest.map(line), ['state charging 1- running', 'activity charge 1- running [1- running]'])
})

test('a retry by hand has a row with its caller, and a stack does not reveal a redacted message', async () => {
  const address = await charged('o-5', 9)
  const caller = { name: 'kim', via: 'cli' } as const
  await api.retry({ address, caller, reason: 'the gateway is back' })
  await runtime.advance('2m')
  const retries = (await rowsOf(address)).filter(({ kind }) => kind === 'operation')
  assert.deepEqual(retries.map(line), ['operation retry 4-4 done'])
  assert.deepEqual(retries[0]!.caller, { ...caller, reason: 'the gateway is back' })
  for (const verb of ['get', 'timeline', 'history'] as const) {
    assert.match(JSON.stringify(await api[verb]({ address })), /declined/)
    const hidden = await redactingApi(api, new Set(['message']))[verb]({ address })
    assert.doesNotMatch(JSON.stringify(hidden), /declined/)
  }
})

test('an attempt whose process has ended is lost', async () => {
  const actor = runtime.actor(hanging, 'h')
  await actor.start(undefined)
  await until(() => runtime.calls('work')[0])
  await runtime.crash()
  assert.equal(await actor.output(), 2)
  const work = (await rowsOf('hanging/h', runtime.engine.api))[1]!
  assert.deepEqual(
    work.attempts!.map(({ attempt, status }) => `${attempt} ${status}`),
    ['1 lost', '2 done'],
  )
})

async function filled(definition: typeof tally, key: string, entries: number): Promise<string> {
  const actor = runtime.actor(definition, key)
  await actor.start(undefined)
  for (let left = entries - 1; left > 0; left -= 500)
    await Promise.all(Array.from({ length: Math.min(left, 500) }, () => actor.send({ type: 'ADD' })))
  return `${definition.type}/${key}`
}

test('a long history opens at its end, and reads no more than a short one', async () => {
  const entries = isSoak ? 100_050 : 5_050
  const address = await filled(tally, 'long', entries)
  const { journal } = runtime.engine.shard
  let read = 0
  const counting = new Proxy(journal, {
    get: (_, name: keyof Journal) =>
      name === 'entries'
        ? (...args: Parameters<Journal['entries']>) => {
            const page = journal.entries(...args)
            read += page.length
            return page
          }
        : typeof journal[name] === 'function'
          ? (journal[name] as () => unknown).bind(journal)
          : journal[name],
  })
  const counted = atRest(actors, counting)
  const seqs = async (request: object, from = counted) =>
    (await from.history({ address, ...request })).map(({ seq }) => seq)
  assert.deepEqual(await seqs({ last: 2 }), [entries - 1, entries])
  assert.equal(read, 2)
  const { after, to, rows, incomplete } = await counted.timeline({ address })
  assert.deepEqual([after, to, rows.length, incomplete], [entries - 100, entries, 100, undefined])
  assert.ok(read < 210, `${read} entries`)
  for (const from of [counted, api]) {
    assert.deepEqual(await seqs({ last: 3, before: 3 }, from), [1, 2])
    assert.deepEqual(await seqs({ last: 3, after: 8, before: 11 }, from), [9, 10])
    assert.deepEqual(await seqs({ after: 8, before: 10 }, from), [9])
    await assert.rejects(seqs({ last: 1, limit: 1 }, from), /either 'limit' or 'last'/)
  }
  const small = atRest(actors, journal, limitsWith({ pageBytesMax: 1_000 }))
  const newest = await seqs({ last: 100 }, small)
  assert.ok(newest.length < 100 && newest.at(-1) === entries, 'a full page lacks the oldest')
  assert.ok((await rowsOf(address, small)).at(-1)!.isShortened)
})

test('a pruned history begins at its oldest entry', async () => {
  const address = await filled(short as typeof tally, 's', 300)
  const { firstSeq, after, rows, incomplete } = await until(async () => {
    await runtime.advance('1m')
    const timeline = await api.timeline({ address, after: 0, limit: 1_000 })
    return timeline.firstSeq > 1 ? timeline : undefined
  })
  assert.deepEqual(
    [after, rows[0]!.seq, rows.at(-1)!.seq, incomplete],
    [firstSeq - 1, firstSeq, 300, undefined],
  )
  assert.deepEqual(await api.history({ address, last: 5, before: firstSeq }), [])
  await assert.rejects(api.timeline({ address: 'short/none' }), { code: 'NotFound' })
})

test('attempts name their worker, also after an upgrade', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-timeline-'))
  t.after(() => rmSync(path, { recursive: true }))
  const render = activity(async () => 'page', { queue: 'print' })
  const printing = setup({ actors: { render } }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { PRINT: 'busy' } },
      busy: { invoke: { src: 'render', input: 7, onDone: 'idle' } },
    },
  })
  const old = defineMachine({ type: 'press', version: '1', machine: printing })
  const options = {
    type: 'press',
    version: '2',
    machine: printing,
    snapshotEvery: 1,
    migrate: (one: never) => one,
  }
  const press = defineMachine({ ...options, previous: [old] } as never) as typeof old
  const first = await createRuntime({ actors: [old], path })
  await first.actor(old, 'p').start(undefined)
  await first.stop()
  await using second = await createRuntime({ actors: [press], path, queues: 'elsewhere' })
  await using _ = await createWorker({ path, queue: 'print', activities: { render }, workerName: 'w-1' })
  const remote = controlApi({ path, clock: new SystemClock(), limits })
  t.after(() => remote.close())
  await remote.upgrade({ address: 'press/p' })
  await second.actor(press, 'p').ask({ type: 'PRINT' }, { until: 'idle' })
  const rows = await rowsOf('press/p', remote)
  assert.deepEqual(rows.filter(({ kind }) => kind !== 'state').map(line), [
    'event start 1-1 done',
    'operation upgrade 2-2 done',
    'event PRINT 3-3 done',
    'activity render 3-5 done [4-5 done]',
  ])
  assert.equal(rows.find(({ kind }) => kind === 'activity')!.attempts![0]!.worker, 'w-1')
})
