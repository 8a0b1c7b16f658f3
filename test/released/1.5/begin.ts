/**
 * What 1.5 leaves unfinished: two subscriptions are in their second runs. The first has caught an error, and the second
 * waits for its charge. `<path>.seen.json` gets the idempotency key of that charge.
 */
import { writeFileSync } from 'node:fs'
import { createRuntime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { Declined, optionsOf, subscription, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const keys: string[] = []
  world.charge = async (name, key) => {
    if (name === 'declined') throw new Declined('the card has expired')
    await new Promise(() => keys.push(key))
  }
  const runtime = await createRuntime(optionsOf(host))
  for (const name of ['declined', 'paid']) await runtime.actor(subscription, name).start({ month: 1 })
  await runtime.actor(subscription, 'declined').waitFor('#CARD_REMOVED')
  await untilEqual(() => keys.length, 1)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(keys))
}
