/** The work that 0.7 had begun when it was killed. `<path>.seen.json` gets what the outside world has seen. */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import type { Host } from '../hosts.ts'
import { bot, census, desk, optionsOf, payday, payout, raffle, sale, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const never = new Promise<never>(() => {})
  const seen: Record<string, string> = {}
  world.hasBug = true
  world.call = async (name, key) => {
    seen[name] = key
    return name.endsWith(' transfer') ? never : key
  }
  world.answer = async prompt => (prompt === 'second' ? never : `re: ${prompt}`)
  const runtime = await createRuntime(optionsOf(host))

  await runtime.actor(sale, 's').start()
  await runtime.actor(desk, 'd').start()
  await runtime.actor(payday, 'p').start()
  await runtime.actor(census, 'c').start()
  await runtime.actor(payout, 'named').start(undefined, { id: 'start-named' })
  for (const key of ['plain', 'canceled', 'terminated']) await runtime.actor(payout, key).start()
  for (let note = 0; note < 2; note++) await runtime.actor(payout, 'terminated').send({ type: 'NOTE' })
  await runtime.actor(raffle, 'r').start(undefined)
  seen['raffle drawn'] = (await runtime.actor(raffle, 'r').ask({ type: 'DRAW' })).snapshot.context.drawn
  await runtime.consumerGroup('billing', bot, { events: ['answered'] })
  for (const message of ['first', 'second']) await runtime.actor(bot, 'b').send({ type: 'MESSAGE', message })
  await delay(20_000)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}
