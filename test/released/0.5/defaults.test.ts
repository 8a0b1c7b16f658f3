/** What programs rely on when they give `defineWorkflow` and `defineMachine` no options. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine, defineWorkflow, step } from 'perdure'
import { createTestRuntime } from 'perdure/testing'
import { createMachine, fromPromise } from 'xstate'

const attempts = { step: 0, promise: 0 }
const patient = defineWorkflow({
  type: 'patient',
  version: '1',
  *run(_, name: string) {
    return yield* step('look up', async () => {
      if (++attempts.step < 14) throw Object.assign(new Error('not there yet'), { status: 404 })
      return name
    })
  },
})
const plain = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'plain',
    initial: 'calling',
    states: {
      calling: {
        invoke: {
          src: fromPromise(async () => {
            attempts.promise++
            throw new Error('503')
          }),
          onError: 'failed',
        },
      },
      failed: { type: 'final' },
    },
  }),
})
let isDown = true
const keyed = defineWorkflow({
  type: 'keyed',
  version: '1',
  *run() {
    yield* step('charge', async ({ idempotencyKey }) => {
      if (isDown) throw new TypeError('fetch failed')
      return idempotencyKey
    })
  },
})

test('retries, repeated starts and late events have the defaults of 0.5', async () => {
  await using runtime = await createTestRuntime({
    actors: [patient, plain, keyed],
    logger: { warn() {}, error() {} },
  })
  await runtime.actor(patient, 'a').start('ann')
  await runtime.actor(plain, 'a').start(undefined)
  await runtime.advance('1h')

  assert.deepEqual(attempts, { step: 14, promise: 1 })
  assert.equal(await runtime.actor(patient, 'a').output(), 'ann')
  await assert.rejects(runtime.actor(patient, 'a').start('bob'), { code: 'AlreadyExists' })
  await assert.rejects(runtime.actor(plain, 'a').send({ type: 'LATE' }))

  await runtime.actor(keyed, 'a').start()
  await runtime.advance('30h')
  isDown = false
  await runtime.advance('6m')
  assert.equal(
    (await runtime.actor(keyed, 'a').getSnapshot())!.status,
    'done',
    'an outage of any length heals without an operator',
  )
})
