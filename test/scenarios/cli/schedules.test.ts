/** `perdure schedule` against a running runtime, and against its journal after it has stopped. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime, defineStore } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

const report = defineStore({
  type: 'report',
  version: '1',
  store: { context: (input: { at: number; for: string }) => input, on: {} },
})

test('a schedule is set, triggered, paused and backfilled, and is listed without a runtime', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-schedules-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const runtime = await createRuntime({ actors: [report], path })
  t.after(() => runtime.stop())
  const run = async (...args: string[]) => {
    const { code, stdout, stderr } = await perdure(path, 'schedule', ...args)
    return { code, printed: stdout + stderr }
  }
  const set = ['yearly', '0 3 1 1 *', 'report', '{"for":"ann"}', '--time-zone', 'Europe/Berlin']
  assert.match((await run('set', ...set)).printed, /--missed, which says .*'all'.*'last'.*'skip'/)
  assert.deepEqual(await run('set', ...set, '--missed', 'last'), {
    code: 0,
    printed: "yearly starts report at '0 3 1 1 *', Europe/Berlin\n",
  })
  assert.match((await run('trigger', 'yearly')).printed, /^yearly started report\/yearly-20/)
  const started: unknown[] = []
  for await (const { key } of runtime.list(report))
    started.push((await runtime.actor(report, key).getSnapshot())?.context.for)
  assert.deepEqual(started, ['ann'])
  assert.equal((await run('pause', 'yearly', 'no paper')).code, 0)

  await runtime.schedule('often', {
    cron: '* * * * * *',
    start: report,
    missed: 'last',
    input: { for: 'bob' },
  })
  for (const [from, to, code, says] of [
    ['2020-01-01T00:00:00Z', '2020-01-01T00:00:02Z', 0, /^often starts 3 actors\n$/],
    ['2020-01-02', '2020-01-01', 2, /the earlier first/],
    ['2020-01-01', '2020-01-02', 2, /more than 10000 ticks: choose a shorter period/],
  ] as const) {
    const result = await run('backfill', 'often', from, to)
    assert.match(result.printed, says)
    assert.equal(result.code, code)
  }
  assert.match(
    (await run('set', 'x', '0 3 * * *', 'raport', '--missed=last')).printed,
    /a type of report.*raport/,
  )
  const spring = await run('set', 'spring', '0 0 12 ? * 2', 'report', '--missed=last')
  assert.match(spring.printed, /warning: .*means TUE.*Quartz/)
  assert.equal(spring.code, 0)
  await run('remove', 'spring')
  await runtime.stop()

  const { printed } = await run('list')
  assert.match(printed, /yearly +report +0 3 1 1 \* +Europe\/Berlin +paused: no paper +1 +0 +0/)
  for (const [wrong, named] of [
    [['set', 'x', '0 3 *', 'report'], /0 3 \*/],
    [['pause', 'nobody', 'x'], /nobody|no runtime/],
  ] as const) {
    const refused = await run(...wrong)
    assert.notEqual(refused.code, 0)
    assert.match(refused.printed, named)
  }
})

test('resume does not wait for a tick that will never come', async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors: [report], path })
  t.after(() => runtime.stop().finally(remove))
  // A pattern whose only tick has passed is refused, so a slow machine tries again with a later tick.
  const tick = await until(async () => {
    const at = new Date(Date.now() + 2_000)
    const time = `${at.getUTCSeconds()} ${at.getUTCMinutes()} ${at.getUTCHours()}`
    const cron = `${time} ${at.getUTCDate()} ${at.getUTCMonth() + 1} * ${at.getUTCFullYear()}`
    await runtime.schedule('launch', { cron, start: report, missed: 'last', input: { for: 'ann' } })
    return at
  })
  await runtime.schedule('launch').then(schedule => schedule.pause('not ready'))
  await until(() => (Date.now() > tick.getTime() ? true : undefined))
  const resume = async () => {
    const { code, stdout, stderr } = await perdure(path, 'schedule', 'resume', 'launch')
    return `${code} ${stdout}${stderr}`
  }
  assert.equal(await resume(), '0 launch is resumed, and has no further ticks\n')
  assert.equal(await resume(), '0 launch is unchanged, and has no further ticks\n')
  await perdure(path, 'schedule', 'remove', 'launch')
  assert.match(await resume(), /^[1-9] .*launch was removed/)
})
