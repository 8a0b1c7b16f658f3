import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const order = defineWorkflow({
  type: 'order',
  types: { events: {} as { type: 'END' }, emitted: {} as { type: string } },
  *run({ emit, receive }) {
    for (const type of ['refunded', 'paid']) emit({ type })
    yield* receive('END')
  },
})

test('a group gains an event type beside an older consumer, and loses none in a long deploy or a rollback', async () => {
  await using runtime = await createTestRuntime({ actors: [order], logger: { warn() {}, error() {} } })
  const open = (...events: string[]) => runtime.consumerGroup('mailer', order, { events })
  const got: string[] = []
  const started = async (key: string) => {
    await runtime.actor(order, key).start(undefined)
    await runtime.advance('1s')
    return got.splice(0)
  }
  const old = await open('paid')
  old.consume(({ event }) => void got.push(event.type === 'paid' ? 'paid' : 'an unlisted type'))
  assert.deepEqual(await started('a'), ['paid'])
  await assert.rejects(open('refunded'), { code: 'IdConflict' })

  const wider = await open('paid', 'refunded')
  assert.deepEqual(await started('b'), [])
  const consumer = wider.consume(({ event }) => void got.push(event.type))
  await runtime.advance('1s')
  assert.deepEqual(got.splice(0), ['refunded', 'paid'])

  await runtime.advance('2h')
  for (const key of ['x', 'y', 'z']) assert.deepEqual(await started(key), ['refunded', 'paid'])

  await consumer.stop()
  await open('paid')
  assert.deepEqual(await started('c'), [])
  await runtime.advance('15m')
  assert.deepEqual(got, ['paid'])
  assert.equal((await old.status()).deadLettered, 1)
})
