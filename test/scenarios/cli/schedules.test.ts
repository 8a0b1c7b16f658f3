/** `perdure schedule` against a running runtime, and against its journal after it has stopped. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime, defineActor } from '../../../runtime/index.js'
import { perdure } from './terminal.js'

const report = defineActor({
  type: 'report',
  version: '1',
  store: { context: (input: { at: number; for: string }) => input, on: {} },
})

test('a schedule is set, triggered and paused, and is listed after the runtime has stopped', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-schedules-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const runtime = await createRuntime({ actors: [report], path })
  t.after(() => runtime.stop())
  const run = async (...args: string[]) => {
    const { code, stdout, stderr } = await perdure(path, 'schedule', ...args)
    return { code, said: stdout + stderr }
  }
  const set = ['yearly', '0 3 1 1 *', 'report', '{"for":"ann"}', '--time-zone', 'Europe/Berlin']
  assert.deepEqual(await run('set', ...set), {
    code: 0,
    said: "yearly starts report at '0 3 1 1 *', Europe/Berlin\n",
  })
  assert.equal((await run('trigger', 'yearly')).code, 0)
  const started: unknown[] = []
  for await (const { key } of runtime.list(report))
    started.push((await runtime.actor(report, key).getSnapshot())?.context.for)
  assert.deepEqual(started, ['ann'])
  assert.equal((await run('pause', 'yearly', 'no paper')).code, 0)
  await runtime.stop()

  const { said } = await run('list')
  assert.match(said, /yearly +report +0 3 1 1 \* +Europe\/Berlin +paused: no paper +1 +0 +0/)
  for (const [wrong, named] of [
    [['set', 'x', '0 3 *', 'report'], /0 3 \*/],
    [['pause', 'nobody', 'x'], /nobody|no runtime/],
  ] as const) {
    const refused = await run(...wrong)
    assert.notEqual(refused.code, 0)
    assert.match(refused.said, named)
  }
})
