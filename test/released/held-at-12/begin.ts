/**
 * What 2.0 has left unfinished in a data directory and in a cluster, both of which were held at format 12 from their
 * beginning. By the keys of the orders:
 * - `open` has one item, and waits for more.
 * - `charging` is in the middle of its charge, and `retrying` waits to repeat a charge that has failed.
 * - `shipping` waits for a machine that it has started, which is in the middle of a call.
 * - `canceled` is in the middle of its refund.
 *
 * `<path>.seen.json` gets the idempotency key of each call, and `<path>.backup` a backup of that state.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { optionsOf, order, world } from './actors.ts'

const HANGING = ['charging charge', 'shipping ship', 'canceled refund']

export async function begin(host: Host): Promise<void> {
  const seen: Record<string, string> = {}
  world.call = async (name, idempotencyKey) => {
    seen[name] = idempotencyKey
    if (HANGING.includes(name)) await new Promise(() => {})
    if (name === 'retrying charge') throw new Error('status 504')
  }
  const runtime = await createRuntime(optionsOf(host))
  for (const key of ['open', 'charging', 'retrying', 'shipping', 'canceled']) {
    const actor = runtime.actor(order, key)
    await actor.start()
    await actor.send({ type: 'ADD' }, { id: 'first item' })
    if (key !== 'open') await actor.send({ type: 'CONFIRM' })
  }
  const canceled = runtime.actor(order, 'canceled')
  await until(async () => (seen['canceled charge'] && (await canceled.pending()).length === 0) || undefined)
  await canceled.cancel('the customer asked')
  for (const name of [...HANGING, 'retrying charge']) await until(() => seen[name])
  await runtime.backup(`${host.path}.backup`)
  assert.equal(runtime.format, 12)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}
