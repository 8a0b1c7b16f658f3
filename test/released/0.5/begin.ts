/** The work that 0.5 had begun when it was killed. */

import { setTimeout as delay } from 'node:timers/promises'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { createRuntime } from '#runtime/index.ts'
import type { Host } from '../hosts.ts'
import { checkout, optionsOf, report, tally, ticketOf, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const { servers } = host
  if (servers) {
    const nats = await connect({ servers })
    await (await jetstreamManager(nats)).streams.add({ name: 'CLICKS', subjects: ['clicks'] })
    for (let click = 0; click < 5; click++) await jetstream(nats).publish('clicks')
  }
  const [before, ticket] = [ticketOf(false), ticketOf(true)]
  const first = await createRuntime({ actors: [checkout, report, tally, before], ...optionsOf(host) })
  await first.actor(before, 'edited').start(undefined)
  await first.actor(before, 'imported').start(undefined, {
    snapshot: {
      status: 'active',
      value: 'open',
      context: { owner: 'ann' },
      children: {},
      historyValue: {},
    } as never,
  })
  await first.stop()

  world.hasBug = true
  world.call = (name, key) =>
    new Promise(answer => ['charging charge', 'undoing refund'].includes(name) || answer(key))
  const runtime = await createRuntime({ actors: [checkout, report, tally, ticket], ...optionsOf(host) })
  await runtime.actor(ticket, 'edited').ask({ type: 'PARK' })
  for (let hook = 0; hook < 100; hook++)
    await runtime.actor(tally, 'hooks').send({ type: 'add' }, { id: `hook-${hook}` })
  for (const key of ['charging', 'undoing', 'waiting'])
    await runtime.actor(checkout, key).start(undefined, { id: `start-${key}` })
  await runtime.actor(checkout, 'undoing').send({ type: 'LOST' })
  await runtime.actor(report, 'r').start()
  await runtime.actor(report, 'r').waitFor('#LINE')
  for (const text of ['one', 'two']) await runtime.actor(report, 'r').send({ type: 'LINE', text })
  await delay(8000)
}
