/** Retries and their previews on the command line, against a running runtime. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { Outside } from '#test/support/retry-fixture.ts'
import { perdure } from './in-process.ts'

test('a preview says how many actors resume and why the others are left, and the retry does that', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'NOTE'; text: string }, emitted: {} as { type: 'BEGUN' | 'FAILED' } },
    actors: { act: outside.activity() },
    *run({ act, emit, receive, sleep }, isReserved: boolean) {
      emit({ type: 'BEGUN' })
      try {
        yield* act('ship')
      } catch (error) {
        emit({ type: 'FAILED' })
        if (isReserved) yield* act('release')
        yield* sleep(1)
        throw error
      }
      return (yield* receive('NOTE')).text
    },
  })
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors: [order], path, logger: { warn() {}, error() {} } })
  const client = await connect({ actors: [order], path })
  t.after(() => client.close().finally(() => runtime.stop().finally(remove)))
  outside.down.add('ship')
  for (const key of ['a', 'b', 'c']) await runtime.actor(order, key).start(key !== 'a', { until: 'done' })
  await client.actor(order, 'a').send({ type: 'NOTE', text: 'from another process' })
  outside.repair()
  const { id } = JSON.parse((await perdure(path, 'problems', '--json')).stdout)
  const attempts = outside.attempts.length
  const preview = await perdure(path, 'problems', 'retry', id, '--preview')
  assert.equal(preview.code, 0)
  assert.match(
    preview.stdout,
    /^1 would be resumed, 2 left\n1 published 'FAILED' after the failure: .*\nLEFT/,
  )
  assert.match(preview.stdout, /2 +order\/b +'act\.2' had succeeded after the failure/)
  assert.equal(outside.attempts.length, attempts)
  const { code, stdout } = await perdure(path, 'problems', 'retry', id)
  assert.equal(code, 1)
  assert.match(stdout, /^3 matched, 1 applied, 2 failed; the last: order\/c was not retried/)
  assert.equal(await runtime.actor(order, 'a').output(), 'from another process')

  const printed = async (...words: string[]) => (await perdure(path, ...words)).stdout
  const failed = ['--status', 'error', '--preview']
  assert.match(
    await printed('batch', 'terminate', 'order', 'why not', ...failed),
    /^2 would be matched\norder\/b\norder\/c\nto act on these and no others, add --seen \S+\n$/,
  )
  assert.equal(
    await printed('batch', 'retry', 'order', ...failed, '--harmless', 'act.2').then(
      text => text.split('\n')[0],
    ),
    '2 would be resumed, 0 left',
  )
  assert.equal(await printed('retry', 'order/a'), 'order/a has nothing to retry: has ended\n')
  assert.equal(await printed('retry', 'order/b', '--harmless', 'act'), 'order/b is resumed\n')
  assert.match(await printed('problems', 'retry', id, '--harmless', 'act'), /^1 matched, 1 applied/)
})
