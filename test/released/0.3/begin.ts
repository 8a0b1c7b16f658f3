/** The work that 0.3 had begun when it was killed. `<path>.keys.json` gets the keys of the open work. */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'
import { actors, basket, gateway, long, payment } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const runtime = await createRuntime({ actors: [...actors], queues: 'elsewhere', ...hostOptions(host) })
  for (const key of ['open', 'paying', 'canceled']) {
    const one = runtime.actor(basket, key)
    await one.start({ photo: new Blob([new Uint8Array(700_000).fill(7)], { type: 'image/png' }) })
    await one.call({ type: 'ADD', cents: '900' }, { id: 'add-1' })
  }
  for (const key of ['paying', 'canceled']) {
    runtime
      .actor(basket, key)
      .call({ type: 'CHECKOUT' }, { id: 'checkout-1', timeoutMs: 600_000 })
      .catch(() => {})
    await runtime.actor(basket, key).waitFor('charge')
  }
  runtime
    .actor(basket, 'canceled')
    .cancel('the customer asked')
    .catch(() => {})
  await runtime.actor(long, 'l').start(4000)
  await runtime.actor(long, 'l').waitFor('#END')
  const paying = new Promise<string>(seen => {
    gateway.pay = key => new Promise(() => seen(key))
  })
  const mailer = await runtime.consumerGroup('mailer', payment)
  const mailing = new Promise<string>(seen =>
    mailer.consume(({ idempotencyKey }) => new Promise(() => seen(idempotencyKey))),
  )
  await runtime.actor(payment, 'p-1').start(undefined)
  writeFileSync(`${host.path}.keys.json`, JSON.stringify({ attempt: await paying, delivery: await mailing }))
  await delay(3000)
}
