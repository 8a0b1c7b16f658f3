/** Schedules in virtual time: when they start actors, once per tick, and how missed ticks are handled. */

import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { z } from 'zod'
import { activity, defineMachine, defineStore, defineWorkflow } from '#machines/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { assertReplays, crashFor, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

const HOUR = 3_600_000
const report = defineMachine({
  version: '1',
  machine: setup({
    types: {
      input: {} as { at: number; for: string },
      context: {} as { at: number; for: string },
      events: {} as { type: 'DONE' },
    },
  }).createMachine({
    id: 'report',
    context: ({ input }) => input,
    initial: 'writing',
    states: { writing: { on: { DONE: 'written' } }, written: { type: 'final' } },
  }),
})

const runtimeAt = (now: string) => createTestRuntime({ actors: [report], now })
type TestRuntime = Awaited<ReturnType<typeof runtimeAt>>

async function keysOf(runtime: TestRuntime): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of runtime.list(report)) keys.push(key)
  return keys
}

suite('a schedule', () => {
  test('starts an actor at each tick with the tick time as input, also after a crash', async () => {
    await using runtime = await runtimeAt('2026-05-01T00:00:00Z')
    const nightly = await runtime.schedule('nightly', {
      cron: '0 3 * * *',
      timeZone: 'Europe/Berlin',
      start: report,
      missed: 'last',
      input: { for: 'ann' },
      overlap: 'allow',
    })
    assert.deepEqual(await nightly.next(), new Date('2026-05-01T01:00:00Z'))
    await runtime.advance(HOUR - 1)
    assert.deepEqual(await keysOf(runtime), [])
    await runtime.advance(1)
    assert.deepEqual(await keysOf(runtime), ['nightly-2026-05-01T01:00:00Z'])
    const first = await runtime.actor(report, 'nightly-2026-05-01T01:00:00Z').getSnapshot()
    assert.deepEqual(first?.context, { for: 'ann', at: Date.parse('2026-05-01T01:00:00Z') })
    await runtime.crash()
    await runtime.advance(48 * HOUR)
    assert.deepEqual(await keysOf(runtime), [
      'nightly-2026-05-01T01:00:00Z',
      'nightly-2026-05-02T01:00:00Z',
      'nightly-2026-05-03T01:00:00Z',
    ])
  })

  test('follows the wall clock of its time zone across both daylight saving changes', async () => {
    const zone = {
      cron: '30 2 * * *',
      timeZone: 'Europe/Berlin',
      start: report,
      missed: 'last' as const,
      input: { for: 'x' },
    }
    for (const [now, ticks] of [
      ['2027-03-27T12:00:00Z', ['2027-03-28T01:00:00Z', '2027-03-29T00:30:00Z']],
      ['2027-10-30T12:00:00Z', ['2027-10-31T00:30:00Z', '2027-11-01T01:30:00Z']],
    ] as const) {
      await using runtime = await runtimeAt(now)
      await runtime.schedule('night', { ...zone, overlap: 'allow' })
      await runtime.advance(48 * HOUR)
      assert.deepEqual(
        await keysOf(runtime),
        ticks.map(tick => `night-${tick}`),
      )
    }
  })

  test('skips, queues or allows a tick while the previous actor is still running', async () => {
    for (const [overlap, started] of [
      ['skip', 1],
      ['queue', 1],
      ['allow', 3],
    ] as const) {
      await using runtime = await runtimeAt('2026-05-01T00:30:00Z')
      await runtime.schedule('hourly', {
        cron: '0 * * * *',
        start: report,
        missed: 'last',
        input: { for: 'x' },
        overlap,
      })
      await runtime.advance(3 * HOUR)
      const [first = ''] = await keysOf(runtime)
      assert.equal((await keysOf(runtime)).length, started, overlap)
      await runtime.actor(report, first).send({ type: 'DONE' })
      await runtime.advance(0)
      assert.equal((await keysOf(runtime)).length, overlap === 'queue' ? 2 : started, overlap)
      await runtime.advance(HOUR)
      assert.equal((await keysOf(runtime)).length, { skip: 2, queue: 2, allow: 4 }[overlap], overlap)
    }
  })

  test('can be paused, resumed, triggered, backfilled, changed and removed', async () => {
    await using runtime = await runtimeAt('2026-05-01T00:30:00Z')
    const given = {
      cron: '0 * * * *',
      start: report,
      missed: 'last' as const,
      input: { for: 'x' },
      overlap: 'allow',
    } as const
    const hourly = await runtime.schedule('hourly', given)
    await hourly.pause('the printer is broken')
    assert.equal(await hourly.next(), undefined)
    await runtime.advance(5 * HOUR)
    assert.deepEqual(await keysOf(runtime), [])
    await hourly.resume()
    assert.deepEqual(await hourly.next(), new Date('2026-05-01T06:00:00Z'))

    const key = await hourly.trigger()
    assert.deepEqual(await keysOf(runtime), [key])
    assert.equal(await hourly.backfill(new Date('2026-05-01T02:00:00Z'), new Date('2026-05-01T04:00:00Z')), 3)
    const future = [new Date('2026-05-01T06:00:00Z'), new Date('2026-05-02T00:00:00Z')] as const
    assert.equal(await hourly.backfill(...future), 0)
    await runtime.advance(0)
    assert.equal((await keysOf(runtime)).length, 4)

    const same = await runtime.schedule('hourly')
    await runtime.schedule('hourly', { ...given, cron: '15 12 * * *' })
    assert.deepEqual(await same.next(), new Date('2026-05-01T12:15:00Z'))
    await same.remove()
    await assert.rejects(runtime.schedule('hourly'), { code: 'NotFound' })
    await runtime.advance(24 * HOUR)
    assert.equal((await keysOf(runtime)).length, 4)
    await runtime.schedule('hourly', given)
    await runtime.advance(HOUR)
    assert.equal((await keysOf(runtime)).length, 5)
  })

  test('after a day of downtime starts the last missed tick, all of them, or none', async () => {
    await using runtime = await engineFixture([report])
    for (const missed of ['all', 'last', 'skip'] as const)
      await runtime.schedule(missed, {
        cron: '30 */4 * * *',
        start: report,
        input: { for: 'x' },
        missed,
        overlap: 'allow',
      })
    await crashFor(runtime, 24 * HOUR)
    await runtime.advance(0)
    const found: unknown[] = []
    for await (const { id, started, next } of runtime.schedules()) found.push([id, started, next])
    const next = new Date('2026-01-02T00:30:00Z')
    assert.deepEqual(found, [
      ['all', 6, next],
      ['last', 1, next],
      ['skip', 0, next],
    ])
    assert.equal((await keysOf(runtime)).at(-1), 'last-2026-01-01T20:30:00Z')
  })

  test('can be triggered while a tick is queued, but not after removal', async () => {
    await using runtime = await engineFixture([report])
    const hourly = await runtime.schedule('hourly', {
      cron: '30 * * * *',
      start: report,
      missed: 'last',
      input: { for: 'x' },
      overlap: 'queue',
    })
    await runtime.advance(2 * HOUR)
    const key = await hourly.trigger()
    await hourly.remove()
    await hourly.pause('too late')
    await assert.rejects(hourly.trigger(), { code: 'NotFound' })
    assert.deepEqual(await keysOf(runtime), ['hourly-2026-01-01T00:30:00Z', key])
  })

  test("reads numbered weekdays after '?' as Spring does, and warns once about Quartz", async () => {
    const logger = listeningLogger()
    await using runtime = await engineFixture([report], {}, logger)
    const weekdays = { ...hourly, cron: '0 0 12 ? * 1-5', overlap: 'allow' } as const
    await runtime.schedule('s', weekdays)
    await runtime.schedule('s', weekdays)
    await runtime.advance(7 * 24 * HOUR)
    const days = (await keysOf(runtime)).map(key => new Date(key.slice('s-'.length)).getUTCDay())
    assert.deepEqual(days.sort(), [1, 2, 3, 4, 5])
    for (const cron of ['0 0 12 ? * MON-FRI', '0 12 ? * 2-6 *'])
      await runtime.schedule('s', { ...weekdays, cron })
    assert.equal(logger.logged.length, 1)
    assert.match(logger.logged[0]!, /weekday 1 .* means MON.*Quartz counts from 1 for Sunday/)
  })

  test('refuses invalid options before anything is stored', async () => {
    await using runtime = await runtimeAt('2026-05-01T00:30:00Z')
    const given = { start: report, input: { for: 'x' }, missed: 'last' as const }
    for (const [wrong, named] of [
      [{ cron: '61 * * * *' }, /minute.*61/],
      [{ cron: '0 3 * *' }, /0 3 \* \*/],
      [{ cron: '0 0 31 2 *' }, /no tick/],
      [{ cron: '0 3 * * *', missed: 'none' as 'skip' }, /missed: must be last or all or skip/],
      [{ cron: '0 3 * * *', timeZone: 'Mars/Olympus' }, /Mars\/Olympus/],
      [{ cron: '0 3 * * *', timeZone: '' }, /time zone '' is unknown/],
      [{ cron: '0 3 * * *', timezone: 'Asia/Tokyo' }, /did you mean 'timeZone'/],
      [{ cron: '0 3 * * *', tz: 'Asia/Tokyo' }, /did you mean 'timeZone'/],
      [{ cron: '0 3 * * *', overlapp: 'queue' }, /did you mean 'overlap'/],
      [{ cron: '0 3 * * *', endDate: '2030-01-01' }, /no option 'endDate'/],
      [{ cron: '0 3 * * *', start: 'report' as never }, /a definition as 'start'/],
      [{ cron: '0 0 0 1 1 * 2020' }, /ticks have all passed/],
    ] as const)
      await assert.rejects(runtime.schedule('wrong', { ...given, ...wrong }), {
        code: 'InvalidEvent',
        message: named,
      })
    await assert.rejects(runtime.schedule('wrong'), { code: 'NotFound' })
  })
})

const hourly = { cron: '0 * * * *', start: report, missed: 'last' as const, input: { for: 'x' } }
const at = (hour: number) => new Date(Date.parse('2026-01-01T00:00:00Z') + hour * HOUR)
const hoursOf = async (runtime: TestRuntime) =>
  (await keysOf(runtime)).map(key => key.slice(13, 15)).join(' ')

async function endAll(runtime: TestRuntime): Promise<void> {
  for await (const { key } of runtime.list(report, { status: 'active' }))
    await runtime.actor(report, key).send({ type: 'DONE' })
  await runtime.advance(0)
}

suite('ticks that wait', () => {
  test('have no running activity, and go on when the actor ends, is terminated or is erased', async () => {
    const work = activity(async () => 'worked')
    const worker = defineWorkflow({
      type: 'worker',
      version: '1',
      actors: { work },
      *run({ work }) {
        return yield* work(undefined)
      },
    })
    await using runtime = await engineFixture([report, worker], { activitiesRunningMax: 3 })
    for (const id of ['a', 'b', 'c']) await runtime.schedule(id, { ...hourly, overlap: 'queue' })
    await runtime.advance(2 * HOUR)
    assert.deepEqual(runtime.engine.shard.host.runner.runningKeys(), [])
    await runtime.actor(worker, 'w').start(undefined)
    assert.equal(await runtime.actor(worker, 'w').output(), 'worked')

    await runtime.crash()
    const first = (id: string) => runtime.actor(report, `${id}-2026-01-01T01:00:00Z`)
    await first('a').send({ type: 'DONE' })
    await first('b').terminate('too slow')
    await first('c').erase()
    await runtime.advance(0)
    const active = (await keysOf(runtime)).filter(key => key.includes('T02'))
    assert.deepEqual(
      active.map(key => key[0]),
      ['a', 'b', 'c'],
    )
    assertReplays(runtime)
  })

  test('take no more space as they grow, and leave their actor running when the schedule is removed', async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', { ...hourly, overlap: 'queue' })
    const size = async () => (await runtime.engine.service.getState('perdure:schedule/s'))!.state.length
    await runtime.advance(3 * HOUR)
    const before = await size()
    await runtime.advance(50 * HOUR)
    assert.equal(await size(), before)
    await schedule.remove()
    await runtime.advance(0)
    assert.equal(await runtime.count(report, { status: 'active' }), 1)
    await endAll(runtime)
    assert.equal(await hoursOf(runtime), '01')
  })

  test('are held by a pause', async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', { ...hourly, overlap: 'queue' })
    await runtime.advance(2 * HOUR)
    await schedule.pause('no paper')
    await endAll(runtime)
    assert.equal(await hoursOf(runtime), '01')
    await schedule.resume()
    await runtime.advance(0)
    assert.equal(await hoursOf(runtime), '01 02')
  })

  test("are caught up one after the other by missed 'all' under overlap 'skip'", async () => {
    await using runtime = await engineFixture([report])
    await runtime.schedule('s', { ...hourly, missed: 'all' })
    await crashFor(runtime, 3.5 * HOUR)
    await runtime.advance(0)
    for (const expected of ['01', '01 02', '01 02 03', '01 02 03']) {
      assert.equal(await hoursOf(runtime), expected)
      await endAll(runtime)
    }
  })

  test('include the missed tick when the schedule is changed or paused before its timer', async () => {
    await using runtime = await engineFixture([report])
    await runtime.schedule('a', hourly)
    const paused = await runtime.schedule('b', hourly)
    runtime.engine.shard.host.kill()
    runtime.clock.moveTo(at(1.5).getTime())
    runtime.engine.restart()
    await Promise.all([
      runtime.schedule('a', { ...hourly, cron: '@daily', input: { for: 'y' } }),
      paused.pause('a moment'),
    ])
    await paused.resume()
    await runtime.advance(0)
    assert.deepEqual(await keysOf(runtime), ['a-2026-01-01T01:00:00Z', 'b-2026-01-01T01:00:00Z'])
  })

  test('wait for an actor of the type that the schedule had before, and for none of another schedule', async () => {
    const other = defineStore({ type: 'other', version: '1', store: { context: {}, on: {} } })
    await using runtime = await engineFixture([report, other])
    await runtime.schedule('s', hourly)
    for (const key of ['s-1', 's-1-2026-01-01T00:00:00Z', 's-x'])
      await runtime.actor(other, key).start(undefined)
    await runtime.advance(HOUR)
    await runtime.schedule('s', {
      cron: hourly.cron,
      start: other,
      missed: 'last',
      input: {},
      overlap: 'queue',
    })
    await runtime.advance(HOUR)
    assert.equal(await runtime.count(other), 3)
    await endAll(runtime)
    assert.equal(await runtime.count(other), 4)
  })
})

suite('triggers and backfills', () => {
  test('five triggers in one millisecond start five actors, none under the key of a tick', async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', hourly)
    await runtime.advance(HOUR)
    const keys = await Promise.all([1, 2, 3, 4, 5].map(() => schedule.trigger()))
    assert.deepEqual(await keysOf(runtime), [...keys, 's-2026-01-01T01:00:00Z'])
  })

  test('triggers that come just before the removal start their actors', async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', hourly)
    const [keys] = await Promise.all([
      Promise.all([schedule.trigger(), schedule.trigger()]),
      schedule.remove(),
    ])
    assert.deepEqual(await keysOf(runtime), keys)
  })

  test("a trigger's actor that has ended does not hide an earlier one that is active", async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', hourly)
    await runtime.advance(1.5 * HOUR)
    await runtime.actor(report, await schedule.trigger()).send({ type: 'DONE' })
    await runtime.advance(HOUR)
    assert.equal(await hoursOf(runtime), '01 01')
  })

  test("a backfill under overlap 'skip' starts one actor at a time, and lets a regular tick go first", async () => {
    await using runtime = await engineFixture([report])
    await runtime.advance(5 * HOUR)
    const schedule = await runtime.schedule('s', hourly)
    assert.equal(await schedule.backfill(at(1), at(3)), 3)
    await runtime.advance(HOUR)
    for (const expected of ['01', '01 06', '01 02 06', '01 02 03 06']) {
      assert.equal(await hoursOf(runtime), expected)
      await endAll(runtime)
    }
  })

  test('a backfill counts and starts only ticks that have no actor, also where a start could reopen one', async () => {
    const again = defineMachine({ machine: report.machine, version: '1', reopen: 'ended' })
    await using runtime = await engineFixture([again])
    const schedule = await runtime.schedule('s', { ...hourly, start: again, overlap: 'allow' })
    await runtime.advance(2 * HOUR)
    await endAll(runtime)
    const counts = await Promise.all([1, 2].map(() => schedule.backfill(at(0), at(2))))
    assert.deepEqual(counts, [1, 0])
    await runtime.advance(0)
    assert.equal(await runtime.count(again, { status: 'active' }), 1)
  })

  test('a regular tick does not wait for the end of a long backfill, which a crash does not shorten', async () => {
    await using runtime = await engineFixture([report])
    const schedule = await runtime.schedule('s', { ...hourly, overlap: 'allow' })
    assert.equal(await schedule.backfill(at(-1_000), at(-1)), 1_000)
    await crashFor(runtime, HOUR)
    const regular = runtime.actor(report, 's-2026-01-01T01:00:00Z')
    await regular.waitFor('writing')
    assert.ok((await runtime.count(report)) < 1_000)
    await until(async () => {
      for await (const { started } of runtime.schedules()) if (started === 1_001) return started
    })
    assert.equal(await runtime.count(report), 1_001)
  })
})

suite('a plan', () => {
  const strict = defineStore({
    type: 'strict',
    version: '1',
    schemas: { input: z.object({ at: z.number().max(at(1).getTime()), for: z.string() }) },
    store: { context: (input: { at: number; for: string }) => input, on: {} },
  })

  test('over HTTP is refused for an unknown type, another id, a wrong input and a pattern of the past', async t => {
    await using runtime = await engineFixture([strict])
    const server = createServer(runtime.handler)
    await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
    t.after(() => server.close().closeAllConnections())
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/perdure:schedule/s`
    const post = async (verb: string, body: object) => {
      const headers = { 'content-type': 'application/json' }
      const response = await fetch(`${url}/${verb}`, { method: 'POST', headers, body: JSON.stringify(body) })
      return `${response.status} ${await response.text()}`
    }
    const pattern = { cron: '0 3 * * *', timeZone: 'UTC' }
    const plan = { pattern, type: 'strict', input: { for: 'ann' }, missed: 'last', overlap: 'skip' }
    const unknown = { ...plan, type: 'strikt' }
    assert.match(
      await post('start', { input: { id: 's', plan: unknown } }),
      /^400 .*a type of strict.*strikt/,
    )
    assert.match(await post('start', { input: { id: 'h1', plan } }), /^400 .*'input.id' to be 's'.*'h1'/)
    assert.match(await post('start', { input: { id: 's', plan } }), /^201/)
    for (const [wrong, message] of [
      [unknown, /^400 .*strikt/],
      [{ ...plan, input: {} }, /^400 .*for: /],
      [{ ...plan, pattern: { ...pattern, cron: '0 0 0 1 1 * 2020' } }, /^400 .*passed/],
    ] as const)
      assert.match(await post('ask', { type: 'SET', plan: wrong }), message)
    const withoutInput = { ...plan, input: undefined, missed: 'all' }
    assert.match(await post('ask', { type: 'SET', plan: withoutInput }), /^200/)
    const [kept] = await Array.fromAsync(runtime.schedules())
    assert.deepEqual([kept!.input, kept!.missed], [plan.input, 'all'])
    const ofOtherType = { ...withoutInput, type: 'other' }
    assert.match(await post('ask', { type: 'SET', plan: ofOtherType }), /^400 .*input/)
    const reversed = { type: 'BACKFILL', id: 'b', from: at(0).getTime(), to: at(-48).getTime() }
    assert.match(await post('ask', reversed), /^400 .*'from' to be no later than 'to'/)
    const endless = { ...reversed, from: 0, to: at(0).getTime() }
    assert.match(await post('send', endless), /^400 .*more than 10000 ticks/)
  })

  test('is refused for an input whose content is not in its fields', async () => {
    await using runtime = await engineFixture([report])
    for (const input of [new Map([['for', 'ann']]), new Set(['ann']), at(0)])
      await assert.rejects(runtime.schedule('s', { ...hourly, input } as never), {
        code: 'InvalidEvent',
        message: new RegExp(`an object as 'input', found a ${input.constructor.name}`),
      })
  })

  test('whose input is refused at a tick counts and logs the failure, and goes on', async () => {
    const logger = listeningLogger()
    await using runtime = await engineFixture([strict], {}, logger)
    await runtime.schedule('s', { ...hourly, start: strict, overlap: 'allow' })
    await runtime.advance(3 * HOUR)
    for await (const { started, failed, failure } of runtime.schedules()) {
      assert.deepEqual([started, failed], [1, 2])
      assert.match(failure!, /at: /)
    }
    assert.deepEqual(logger.logged, Array(2).fill('a schedule could not start the actor of a tick'))
  })

  test('can be changed by giving back what the listing says, but not made paused', async () => {
    await using runtime = await engineFixture([report], {}, listeningLogger())
    await (await runtime.schedule('s', hourly)).pause('a holiday')
    for await (const listed of runtime.schedules())
      await runtime.schedule(listed.id, { ...listed, ...hourly, cron: '@daily' })
    for await (const { cron, paused } of runtime.schedules())
      assert.deepEqual([cron, paused], ['@daily', 'a holiday'])
    await assert.rejects(runtime.schedule('t', { ...hourly, ...{ paused: true } }), /call pause\(reason\)/)
  })

  test('can be set again after its last tick', async () => {
    await using runtime = await engineFixture([report])
    const once = { ...hourly, cron: '0 0 1 1 1 * 2026' }
    await runtime.schedule('s', once)
    await runtime.advance(2 * HOUR)
    assert.equal(await (await runtime.schedule('s', once)).next(), undefined)
    assert.equal(await hoursOf(runtime), '01')
  })
})

test('a schedule keeps 1,000 entries, and one a day after its removal; it can still be set again', async () => {
  const logger = listeningLogger()
  await using runtime = await engineFixture([report], {}, logger)
  const kept = () => runtime.engine.shard.journal.entries('perdure:schedule/s', 0, 2_000).length
  const schedule = await runtime.schedule('s', hourly)
  await runtime.advance(1.5 * HOUR)
  await Promise.all(Array.from({ length: 1_100 }, (_, index) => schedule.pause(`reason ${index}`)))
  await runtime.advance(HOUR)
  assert.equal(kept(), 1_000)
  await schedule.remove()
  await runtime.advance(HOUR)
  assert.ok(kept() >= 1_000)
  await runtime.advance(24 * HOUR)
  assert.equal(kept(), 1)

  await runtime.schedule('s', { ...hourly, overlap: 'allow' })
  await runtime.advance(HOUR)
  assert.equal((await keysOf(runtime)).length, 2)
  assert.deepEqual(logger.logged, [])
  assertReplays(runtime)
})
