/** The work that 0.1 had begun when it was killed. Its cluster got these commands through a client. */

import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'
import { gateway, shop, visitor } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  gateway.isDown = true
  const runtime = await createRuntime({ actors: [shop, visitor], ...hostOptions(host) })
  const of = (key: string) => runtime.actor(shop, key)
  for (const key of ['paying', 'waiting', 'shipping', 'packed', 'asked', 'open', 'quarantined', 'ended'])
    await of(key).start({ amount: 7 })
  await of('packed').ask({ type: 'PACK', items: ['x', 'broken', 'y'] }, { until: 'open' })
  await of('packed').waitFor(s => s.context.packed !== undefined)
  await of('asked').ask({ type: 'ASK' })
  await of('asked').waitFor(s => s.context.visits !== undefined)
  await of('open').ask({ type: 'HELLO', at: new Date(5) }, { id: 'hello-1' })
  await of('open').send({ type: 'PAY' }, { delayMs: 86_400_000 })
  await of('paying').send({ type: 'PAY' })
  await of('waiting').send({ type: 'LATER' })
  await of('shipping').send({ type: 'SHIP' })
  await of('ended').terminate('an old one')
  await delay(1500)
}
