/**
 * What 1.4 leaves unfinished: two parcels wait for their labels, and a consumer with `gatherMs` has handled their first
 * events. `<path>.seen.json` gets the idempotency keys of the two calls.
 */
import { writeFileSync } from 'node:fs'
import { createRuntime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { depot, optionsOf, parcel, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const keys: string[] = []
  world.call = key => new Promise(() => keys.push(key))
  const runtime = await createRuntime(optionsOf(host))
  const group = await runtime.consumerGroup('mailer', parcel)
  const consumer = group.consume(() => {}, { gatherMs: '1s' })
  await runtime.actor(depot, 'north').start()
  for (const key of ['shipped', 'canceled']) await runtime.actor(parcel, key).start()
  await untilEqual(() => keys.length, 2)
  await untilEqual(async () => (await group.status()).handled, 2)
  await consumer.stop()
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(keys.sort()))
}
