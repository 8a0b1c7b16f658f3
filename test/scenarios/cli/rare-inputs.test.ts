/** What the command line does with unusual requests, and with a runtime that responds only in part. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'

const machine = createMachine({ id: 'order', initial: 'open', states: { open: { tags: ['unpaid'] } } })
const order = defineMachine({ machine, version: '1' })

async function running(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const logger = { warn() {}, error() {} }
  const runtime = (await createRuntime({ actors: [order], path, logger, metrics: true })) as EmbeddedRuntime
  t.after(() => runtime.stop().finally(remove))
  await runtime.actor(order, 'a').start()
  return { runtime, path }
}

test('a batch with an empty state or tag matches no actor, and succeeds', async t => {
  const { path } = await running(t)
  for (const flag of ['--in', '--tag']) {
    const { code, stdout } = await perdure(
      path,
      'batch',
      'terminate',
      'order',
      'why not',
      flag,
      '',
      '--preview',
    )
    assert.deepEqual([code, stdout], [0, '0 would be matched\n'])
  }
})

test('doctor names all that it could not check if the running runtime does not give its findings', async t => {
  const { runtime, path } = await running(t)
  t.mock.method(runtime.api, 'doctor', () =>
    Promise.reject(new UnavailableError('it is busy', undefined, false)),
  )
  const { stdout } = await perdure(path, 'doctor')
  assert.match(stdout, /runtime.*not checked \(replica, outbox, queues, .*it is busy/s)
})
