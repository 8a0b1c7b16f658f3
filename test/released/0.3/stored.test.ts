import assert from 'node:assert/strict'
import { createRuntime, createWorker } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { hostOptions, testStored } from '../hosts.ts'
import { actors, basket, charge, effects, long, payment } from './actors.ts'

testStored('0.3', 'calls, blobs and tasks continue, and open work keeps its keys', async host => {
  const { path, servers } = host
  effects.length = 0
  await using runtime = await createRuntime({
    actors: [...actors],
    queues: 'elsewhere',
    ...hostOptions(host),
  })
  const open = runtime.actor(basket, 'open')
  const paying = runtime.actor(basket, 'paying')
  const canceled = runtime.actor(basket, 'canceled')
  assert.equal(await open.call({ type: 'ADD', cents: '900' }, { id: 'add-1' }), 900)
  assert.equal(await open.call({ type: 'ADD', cents: 50 }), 950)
  await assert.rejects(paying.call({ type: 'ADD', cents: 1 }), { code: 'NotHandled' })
  const { id } = (await paying.getSnapshot())!.context
  assert.equal((await canceled.getSnapshot())!.status, 'active')

  await using _worker = await createWorker({
    ...(servers === undefined ? { path } : { servers }),
    queue: 'pay',
    activities: { charge },
  })
  assert.equal(await paying.call({ type: 'CHECKOUT' }, { id: 'checkout-1' }), '1800')
  const output = await paying.output()
  assert.deepEqual([output.paid.plus(1).toString(), output.bytes, output.id], ['1801', 700_000, id])
  assert.deepEqual(new Uint8Array(await output.photo.arrayBuffer()), new Uint8Array(700_000).fill(7))
  await canceled.waitFor(snapshot => snapshot.status === 'stopped')
  assert.deepEqual(effects.toSorted(), [
    'canceled closed',
    'canceled reminder stopped',
    'paying closed',
    'paying reminder stopped',
  ])

  await runtime.actor(long, 'l').send({ type: 'END' })
  assert.equal(await runtime.actor(long, 'l').output(), (3999 * 4000) / 2)

  const keys = readJson(`${host.path}.keys.json`)
  assert.equal(await runtime.actor(payment, 'p-1').output(), keys.attempt)
  const delivered = new Map<string, string>()
  const mailer = await runtime.consumerGroup('mailer', payment)
  mailer.consume(async ({ key, idempotencyKey }) => void delivered.set(key, idempotencyKey))
  await runtime.actor(payment, 'p-2').start(undefined)
  // A cluster keeps published events for seven days only.
  const isKept =
    servers === undefined ||
    Date.now() - (await runtime.actor(payment, 'p-1').history()[Symbol.asyncIterator]().next()).value.at <
      6 * 86_400_000
  await until(() => (delivered.has('p-2') && (!isKept || delivered.has('p-1'))) || undefined)
  if (delivered.has('p-1')) assert.equal(delivered.get('p-1'), keys.delivery)
})
