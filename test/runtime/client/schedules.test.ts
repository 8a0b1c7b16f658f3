/** Schedules in virtual time: when they start actors, once per tick, and how missed ticks are handled. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { defineActor } from '../../../machines/index.js'
import { createTestRuntime } from '../../../runtime/testing/index.js'
import { crashFor, engineWorld } from '../../support/engine-world.js'

const HOUR = 3_600_000
const report = defineActor({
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
    const zone = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', start: report, input: { for: 'x' } }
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
      await runtime.schedule('hourly', { cron: '0 * * * *', start: report, input: { for: 'x' }, overlap })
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
    const given = { cron: '0 * * * *', start: report, input: { for: 'x' }, overlap: 'allow' } as const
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
    await using runtime = await engineWorld([report])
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
    await using runtime = await engineWorld([report])
    const hourly = await runtime.schedule('hourly', {
      cron: '30 * * * *',
      start: report,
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

  test('refuses invalid options before anything is stored', async () => {
    await using runtime = await runtimeAt('2026-05-01T00:30:00Z')
    const given = { start: report, input: { for: 'x' } }
    for (const [wrong, named] of [
      [{ cron: '61 * * * *' }, /minute.*61/],
      [{ cron: '0 3 * *' }, /0 3 \* \*/],
      [{ cron: '0 0 31 2 *' }, /no tick/],
      [{ cron: '0 3 * * *', missed: 'none' as 'skip' }, /missed: must be last or all or skip/],
      [{ cron: '0 3 * * *', timeZone: 'Mars/Olympus' }, /Mars\/Olympus/],
    ] as const)
      await assert.rejects(runtime.schedule('wrong', { ...given, ...wrong }), {
        code: 'InvalidEvent',
        message: named,
      })
    await assert.rejects(runtime.schedule('wrong'), { code: 'NotFound' })
  })
})
