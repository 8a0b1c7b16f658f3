import assert from 'node:assert/strict'
import { createRuntime } from '#runtime/index.ts'
import { readJson } from '../archives.ts'
import { hostOptions, testStored } from '../hosts.ts'
import { actors, counter, effects, loan, parcel, payment, tracker } from './actors.ts'

testStored('0.4', 'ids and random values are remembered, and canceled runs clean up', async host => {
  effects.length = 0
  await using runtime = await createRuntime({ actors: [...actors], ...hostOptions(host) })
  const keys = readJson(`${host.path}.keys.json`)
  assert.deepEqual(JSON.parse(JSON.stringify(await runtime.actor(payment, 'p-1').output())), {
    key: keys.attempt,
    status: 402,
    drawn: keys.drawn,
  })

  for (const id of ['hook-0', 'hook-199']) await runtime.actor(counter, 'c').send({ type: 'ADD' }, { id })
  await runtime.actor(counter, 'c').ask({ type: 'ADD' })
  assert.equal((await runtime.actor(counter, 'c').getSnapshot())!.context.count, 201)

  await runtime.actor(parcel, 'p').send({ type: 'SCANNED', place: 'door' })
  assert.equal(await runtime.actor(tracker, 't').output(), 'depot, door')

  await runtime.actor(loan, 'shielded').send({ type: 'LENT', thing: 'boat' })
  for (const key of ['cleaning', 'shielded']) {
    await runtime.actor(loan, key).send({ type: 'BACK' })
    await runtime.actor(loan, key).waitFor(snapshot => snapshot.status === 'stopped')
  }
  assert.deepEqual(effects, [
    'cleaning bike returned',
    'cleaning closed',
    'shielded boat returned',
    'shielded closed',
  ])

  const mailer = await runtime.consumerGroup('mailer', payment)
  assert.equal(
    await new Promise(seen => mailer.consume(async ({ idempotencyKey }) => seen(idempotencyKey))),
    keys.delivery,
  )
})
