/** The work that 0.2 had begun when it was killed. */

import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'
import { cart, cartV1, counter, order, others, report, support } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const place = { queues: 'elsewhere' as const, ...hostOptions(host) }
  const first = await createRuntime({ actors: [cartV1], ...place })
  for (const key of ['old', 'upgraded', 'erased'])
    await first.actor(cartV1, key).ask({ type: 'add', item: 'tea' })
  await first.stop()
  const runtime = await createRuntime({ actors: [...others, cart], ...place })
  await runtime.consumerGroup('mailer', order, { events: ['BEGUN'], from: 'start' })
  await runtime.actor(cart, 'upgraded').upgrade()
  await runtime.actor(cart, 'upgraded').fork('forked')
  await runtime.actor(cart, 'erased').erase()
  await runtime.actor(order, 'o-1').start({ items: [1, 2, 3] })
  await runtime.actor(order, 'o-1').send({ type: 'NOTE', text: 'early' }, { id: 'note-1' })
  await runtime.actor(order, 'o-1').waitFor('mail')
  await runtime.actor(counter, 'c').start(0)
  for (const _ of [1, 2, 3]) await runtime.actor(counter, 'c').ask({ type: 'UP' })
  await (
    await runtime.schedule('yearly', {
      cron: '0 3 1 1 *',
      timeZone: 'Europe/Berlin',
      start: report,
      missed: 'last',
      input: { customer: 'ann' },
    })
  ).pause('kept')
  const chat = runtime.actor(support, 'chat')
  for (let turn = 0; turn < 20; turn++)
    await chat.ask({ type: 'MESSAGE', message: `hello ${turn}` }, { until: 'idle' })
  await chat.ask({ type: 'MESSAGE', message: 'a refund, please' }, { until: '#waiting' })
  await delay(3000)
}
