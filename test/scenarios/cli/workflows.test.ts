/** `perdure call` and `perdure cancel` against a running runtime. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'

const doubler = defineWorkflow({
  type: 'doubler',
  version: '1',
  types: { events: {} as { type: 'DOUBLE'; n: number } },
  create: () => undefined,
  *run({ receive, reply }) {
    for (;;) {
      const event = yield* receive('DOUBLE')
      reply(event, { n: 2 * event.n })
    }
  },
})

test('call prints the reply, and fails once the workflow is cancelled', async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors: [doubler], path })
  t.after(() => runtime.stop().finally(remove))
  const call = () => perdure(path, 'call', 'doubler/d', 'DOUBLE', '{"n":2}')
  assert.deepEqual(JSON.parse((await call()).stdout), { n: 4 })
  assert.match((await perdure(path, 'cancel', 'doubler/d', 'a test')).stdout, /doubler\/d is asked to end/)
  const { code, stderr } = await call()
  assert.notEqual(code, 0)
  assert.match(stderr, /has ended without replying/)
  for (const verb of ['cancel', 'terminate']) {
    const late = await perdure(path, verb, 'doubler/d', 'too late')
    assert.deepEqual([late.code, late.stdout], [0, 'no effect: doubler/d has already ended\n'])
  }
})
