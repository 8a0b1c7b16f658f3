/**
 * What 1.7 has left unfinished, in an embedded runtime with default options. Each order is in the situation that its
 * key says. `<path>.seen.json` gets the time of the kill.
 */
import { writeFileSync } from 'node:fs'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { actors, order, world } from './actors.ts'

export async function begin({ path }: Host): Promise<void> {
  world.isBeforeUpgrade = true
  const runtime = await createRuntime({ actors, path })
  const reached = (call: string) => until(() => world.begun.has(call) || undefined)
  async function start(key: string, state?: string) {
    const actor = runtime.actor(order, key)
    await actor.start(false)
    if (state !== undefined) await until(async () => (await actor.getSnapshot())?.matches(state) || undefined)
    return actor
  }

  for (const [key, first, next] of [
    ['stoppedSaga', 'charge', 'unlock'],
    ['awaitedCharge', 'charge', 'charge'],
    ['interruptedFinally', 'refund', 'unlock'],
    ['startedMachine', 'charge', 'refund'],
  ] as const) {
    const actor = await start(key)
    await reached(`${key} ${first}`)
    await actor.cancel('the customer asked')
    await reached(`${key} ${next}`)
  }
  await start('racing', 'sleep')
  for (const key of ['lostRace', 'losingRace']) await (await start(key, 'sleep')).send({ type: 'GO' })
  await (await start('takenEvent')).send({ type: 'PAID' })
  for (const key of ['returned', 'restarting']) await start(key)
  for (const key of ['losingRace', 'returned', 'restarting']) await reached(`${key} unlock`)
  writeFileSync(`${path}.seen.json`, JSON.stringify({ killedAt: new Date() }))
}
