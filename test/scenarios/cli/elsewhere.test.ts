/**
 * An activity that is completed elsewhere: its result is reported over HTTP and the command line, and reported again as
 * by a caller that missed the reply.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { workerOf } from '#test/support/engine-worker.ts'
import { ask, codeOf } from '#test/support/http-fixture.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

const OUTPUT = { receipt: 7 }

test('a result that is reported twice is applied once, and both reports get the same receipt', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-elsewhere-'))
  t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
  const tokens: string[] = []
  const worker = workerOf(async ({ token, elsewhere }) => {
    tokens.push(token)
    return elsewhere()
  })
  await using runtime = await createRuntime({ authorize: () => true, actors: [worker], path })
  const server = createServer(runtime.handler)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.after(() => server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const begun = async (key: string) => {
    await runtime.actor(worker, key).start({})
    return until(() => tokens.shift())
  }
  const resultOf = async (key: string) => {
    const { context, seq } = (await runtime.actor(worker, key).getSnapshot())!
    return { result: context.result, seq }
  }

  const first = await begun('http')
  const tell = (output: unknown) =>
    ask(`${url}/activities/${encodeURIComponent(first)}/done`, { body: { output } })
  const sent = await tell(OUTPUT)
  assert.deepEqual([sent.status, sent.body.duplicate], [200, false])
  const after = await resultOf('http')
  assert.deepEqual(after.result, OUTPUT)
  const again = await tell(OUTPUT)
  assert.deepEqual([again.status, again.body], [200, { ...sent.body, duplicate: true }])
  const other = await tell({ receipt: 8 })
  assert.deepEqual([other.status, codeOf(other)], [404, 'NotFound'])
  assert.deepEqual(await resultOf('http'), after)

  const second = await begun('cli')
  const say = (output: unknown) => perdure(path, 'done', second, JSON.stringify(output), '--json')
  const printed = await say(OUTPUT)
  const receipt = JSON.parse(printed.stdout) as Record<string, unknown>
  assert.deepEqual([printed.code, receipt.duplicate], [0, false])
  const since = await resultOf('cli')
  const repeated = await say(OUTPUT)
  assert.deepEqual([repeated.code, JSON.parse(repeated.stdout)], [0, { ...receipt, duplicate: true }])
  // A result reported by the command line may be repeated over HTTP.
  const elsewhere = await ask(`${url}/activities/${encodeURIComponent(second)}/done`, {
    body: { output: OUTPUT },
  })
  assert.deepEqual([elsewhere.status, elsewhere.body.duplicate], [200, true])
  const late = await say({ receipt: 8 })
  assert.notEqual(late.code, 0)
  assert.match(late.stdout + late.stderr, /NotFound/)
  assert.deepEqual(await resultOf('cli'), since)
})
