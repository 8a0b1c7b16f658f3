import assert from 'node:assert/strict'
import { createRuntime, httpStatusOf } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import { depot, optionsOf, parcel, world } from './actors.ts'

testStored('1.4', 'one parcel reaches its depot, and the call of the other is canceled', async host => {
  const calls = new Map<string, { signal: AbortSignal; finish(): void }>()
  world.call = (key, signal) => new Promise(finish => calls.set(key, { signal, finish }))
  await using runtime = await createRuntime(optionsOf(host))
  await untilEqual(() => [...calls.keys()].sort(), readJson(`${host.path}.seen.json`))

  await runtime.actor(parcel, 'canceled').send({ type: 'CANCEL' })
  const abortCodes = () => [...calls.values()].flatMap(({ signal }) => signal.reason?.code ?? [])
  await untilEqual(abortCodes, ['ActivityCanceled'])
  for (const call of calls.values()) call.finish()

  const north = await runtime.actor(depot, 'north').waitFor(({ context }) => context.parcels.length > 0)
  assert.deepEqual(north.context.parcels, ['shipped'])
  await assert.rejects(
    runtime.actor(parcel, 'shipped').send({ type: 'CANCEL' }),
    error => httpStatusOf(error) === 409,
  )

  const events: string[] = []
  const group = await runtime.consumerGroup('mailer', parcel)
  group.consume(({ key, event }) => void events.push(`${key}: ${event.type}`), { gatherMs: '1s' })
  await untilEqual(async () => (await group.status()).handled, 3)
  assert.deepEqual(events, ['shipped: shipped'])
})
