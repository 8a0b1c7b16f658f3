/** `perdure batch` against a running runtime. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime, defineStore } from '#runtime/index.ts'
import { perdure } from './in-process.ts'

const counter = defineStore({
  type: 'counter',
  version: '1',
  store: {
    context: (input: { owner: string }) => ({ owner: input.owner, count: 0 }),
    on: {
      ADD: (context: { owner: string; count: number }, event: { by: number }) => ({
        ...context,
        count: context.count + event.by,
      }),
    },
  },
  attributes: ({ context }) => ({ owner: context.owner }),
})

test('a batch sends to, cancels or terminates the matching actors, and prints the counts', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-batches-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const runtime = await createRuntime({ actors: [counter], path })
  t.after(() => runtime.stop())
  for (const [key, owner] of [
    ['c-1', 'ann'],
    ['c-2', 'ann'],
    ['c-3', 'bob'],
  ] as const)
    await runtime.actor(counter, key).start({ owner })
  const run = (...args: string[]) => perdure(path, 'batch', ...args)
  const add = ['send', 'counter', 'ADD', '{"by":2}', '--where', 'owner=ann', '--id', 'add']
  for (const time of ['first', 'second']) {
    const { code, stdout } = await run(...add)
    assert.deepEqual({ code, stdout }, { code: 0, stdout: '2 matched, 2 applied, 0 failed\n' }, time)
  }
  const added = ['c-1', 'c-2', 'c-3'].map(async key => {
    return (await runtime.actor(counter, key).getSnapshot())?.context.count
  })
  assert.deepEqual(await Promise.all(added), [2, 2, 0])

  const ended = await run('terminate', 'counter', 'bob left', '--where', 'owner=bob', '--json')
  assert.equal(ended.code, 0)
  const { id: _, ...counts } = JSON.parse(ended.stdout)
  assert.deepEqual(counts, { matched: 1, applied: 1, skipped: 0, failed: 0 })
  assert.equal((await runtime.actor(counter, 'c-3').getSnapshot())?.status, 'stopped')

  const toAll = await run('send', 'counter', 'ADD', '{"by":1}')
  assert.equal(toAll.stdout, '2 matched, 2 applied, 0 failed\n', 'ended actors do not match')
  assert.equal((await run('retry', 'counter')).stdout, '0 matched, 0 applied, 0 failed\n', 'none is retrying')

  await runtime.actor(counter, 'c-4').start({ owner: 'eve' })
  assert.equal(
    (await run('cancel', 'counter', 'eve left', '--where', 'owner=eve')).stdout,
    '1 matched, 1 applied, 0 failed\n',
  )
  await assert.rejects(runtime.actor(counter, 'c-4').output(), /cancelled: eve left/)

  const unknown = await run('terminate', 'countr', 'x')
  assert.notEqual(unknown.code, 0)
  assert.match(unknown.stderr, /countr/)

  const listed = await perdure(path, 'list', 'counter', '--in', 'opne')
  const refused = await run('terminate', 'counter', 'x', '--in', 'opne', '--id', 'typo')
  assert.match(refused.stderr, /'opne'/)
  assert.deepEqual([refused.code, refused.stderr], [listed.code, listed.stderr])
  assert.equal((await run('retry', 'counter', '--id', 'typo')).code, 0, 'the id is still free')
})
