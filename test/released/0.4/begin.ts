/** The work that 0.4 had begun when it was killed. `<path>.keys.json` gets the keys of the open work. */
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'
import { actors, counter, gateway, loan, parcel, payment, tracker } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const runtime = await createRuntime({ actors: [...actors], ...hostOptions(host) })
  await runtime.actor(counter, 'c').start(undefined)
  await Promise.all(
    Array.from({ length: 200 }, (_, index) =>
      runtime.actor(counter, 'c').send({ type: 'ADD' }, { id: `hook-${index}` }),
    ),
  )
  await runtime.actor(parcel, 'p').start(undefined)
  await runtime.actor(tracker, 't').start(undefined)
  await runtime.actor(parcel, 'p').waitFor('#SCANNED')
  await runtime.actor(parcel, 'p').send({ type: 'SCANNED', place: 'depot' })
  for (const key of ['shielded', 'cleaning']) await runtime.actor(loan, key).start(undefined)
  await runtime.actor(loan, 'cleaning').ask({ type: 'LENT', thing: 'bike' })
  for (const key of ['shielded', 'cleaning'])
    runtime
      .actor(loan, key)
      .cancel('the customer asked')
      .catch(() => {})
  await runtime.actor(loan, 'cleaning').waitFor('#BACK')
  const paying = new Promise<string>(seen => {
    gateway.pay = key => new Promise(() => seen(key))
  })
  const mailer = await runtime.consumerGroup('mailer', payment)
  const mailing = new Promise<string>(seen =>
    mailer.consume(({ idempotencyKey }) => new Promise(() => seen(idempotencyKey))),
  )
  await runtime.actor(payment, 'p-1').start(undefined)
  const keys = { attempt: await paying, delivery: await mailing }
  writeFileSync(
    `${host.path}.keys.json`,
    JSON.stringify({ ...keys, drawn: (await runtime.actor(payment, 'p-1').getSnapshot())!.context.drawn }),
  )
  await delay(3000)
}
