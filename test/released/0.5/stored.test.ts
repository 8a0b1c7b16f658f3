/** `<path>.keys.json` has the idempotency keys that 0.5 gave the same calls on a copy of the data. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { jetstream } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { createRuntime } from '#runtime/index.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import { checkout, optionsOf, report, tally, ticketOf, world } from './actors.ts'

testStored('0.5', 'steps and compensations keep their keys, and edited machines continue', async host => {
  const { servers } = host
  const ticket = ticketOf(true)
  const keys: Record<string, string> = {}
  world.call = async (name, key) => (keys[name] = key)
  await using runtime = await createRuntime({ actors: [checkout, report, tally, ticket], ...optionsOf(host) })

  assert.deepEqual(await runtime.actor(report, 'r').output(), [4999, 'one', 'two'])
  await runtime.actor(checkout, 'again').start(undefined, { id: 'start-again' })
  for (const key of ['charging', 'again']) {
    await runtime.actor(checkout, key).waitFor('#SHIPPED')
    await runtime.actor(checkout, key).send({ type: 'SHIPPED' })
    await runtime.actor(checkout, key).output()
  }
  await assert.rejects(runtime.actor(checkout, 'undoing').output(), /it was lost/)
  await runtime.actor(checkout, 'waiting').cancel('the customer asked')
  await runtime.actor(checkout, 'waiting').waitFor(snapshot => snapshot.status === 'stopped')
  assert.deepEqual(keys, readJson(`${host.path}.keys.json`))

  await runtime.actor(ticket, 'imported').send({ type: 'PARK' })
  for (const [key, owner] of [
    ['edited', ''],
    ['imported', 'ann'],
  ] as const) {
    await runtime.actor(ticket, key).send({ type: 'CLOSE' })
    assert.deepEqual((await runtime.actor(ticket, key).waitFor('closed')).context, { owner, rank: 3 })
  }
  for (const id of ['hook-0', 'hook-99']) await runtime.actor(tally, 'hooks').send({ type: 'add' }, { id })
  await runtime.actor(tally, 'hooks').ask({ type: 'add' })
  assert.equal((await runtime.actor(tally, 'hooks').getSnapshot())!.context.count, 101)
  if (servers) {
    const nats = await connect({ servers })
    await jetstream(nats).publish('clicks')
    await nats.close()
    await runtime.actor(tally, 'clicks').waitFor(snapshot => snapshot.context.count >= 6)
    // A click that is delivered again would arrive meanwhile.
    await delay(1000)
    assert.equal((await runtime.actor(tally, 'clicks').getSnapshot())!.context.count, 6)
  }
})
