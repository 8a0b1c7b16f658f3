/** Deadlines pass during a pause or an outage, while a source or the outbox has payments. Those in time count. */
import { inTransaction } from '#test/support/postgres.ts'
import { until } from '#test/support/until.ts'
import { unbookable } from './actors/invoice.ts'
import type { Scene } from './scene.ts'

export async function catchUp(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, outside, findings } = scene
  const [paid, retried, erased] = [scene.newId('paid'), scene.newId('retried'), scene.newId('erased')]
  const handle = (key: string) => host.client.actor(host.definitions.invoice, key)
  const bill = () => host.client.actor(host.definitions.bill, paid)
  await host.awaited(outside.repair(host.client))
  await until(() => host.client.pause().then(() => true as const))
  for (const key of [paid, retried, paid, retried]) await pay(scene, 'invoice', key)
  for (const key of [paid, paid]) await pay(scene, 'bill', key)
  for (const key of [paid, retried, erased]) await handle(key).start(undefined)
  const startedAt = Date.now()
  await until(() => Date.now() > startedAt + 2 || undefined)
  // The time of a row is known only to within the duration of a query.
  if (host.stream !== undefined) for (const type of ['invoice', 'bill'] as const) await pay(scene, type, paid)
  await bill().start(startedAt + 1)
  await meanwhile()
  unbookable.add(retried)
  // Requests are repeated, since shards move back after a member's failure.
  await until(() => host.client.resume().then(() => true as const))
  await until(() => handle(erased).erase())
  await until(async () => Object(await handle(retried).getSnapshot()).status === 'error' || undefined)
  unbookable.delete(retried)
  await until(() => handle(retried).retry({ resume: true }))
  for (const key of [paid, retried]) {
    const payments = await host.awaited(handle(key).output())
    if (payments !== 2)
      findings.push(`promise 1: invoice/${key} got 2 payments in time, and counts ${payments}`)
  }
  const billed = await host.awaited(bill().output())
  if (billed !== 2) findings.push(`promise 1: bill/${paid} got 2 payments in time, and counts ${billed}`)
  if (await handle(erased).getSnapshot()) findings.push(`promise 6: invoice/${erased} can be read`)
  // An earlier backup lacks the invoices, which were not started through the stored input.
  scene.backup = undefined
  return 'deadlines pass during a pause, while their payments are stored'
}

/** @param leadMs the time to the deadline, which is doubled if the machine is too slow for it */
export async function cutSourceOff(
  scene: Scene,
  meanwhile: () => Promise<unknown>,
  leadMs = 1_000,
): Promise<string> {
  const { host, findings } = scene
  const link = host.stream!.link!
  const key = scene.newId('paid')
  const bill = () => host.client.actor(host.definitions.bill, key)
  const readSystem = async () => (await scene.http<{ system: System }>('/system')).system
  await until(async () => (await readSystem()).catchingUp === undefined || undefined)
  const payBy = Date.now() + leadMs
  await bill().start(payBy)
  await link.refuse()
  await until(async () => {
    const { catchingUp, cluster } = await readSystem()
    return catchingUp?.length === (cluster?.shards.length ?? 1) || undefined
  })
  await pay(scene, 'bill', key)
  if (Date.now() >= payBy) return link.heal().then(() => cutSourceOff(scene, meanwhile, 2 * leadMs))
  await until(() => Date.now() > payBy + 2 || undefined)
  await pay(scene, 'bill', key)
  await meanwhile()
  await link.heal()
  const billed = await host.awaited(bill().output())
  if (billed !== 1) findings.push(`promise 1: bill/${key} got 1 payment in time, and counts ${billed}`)
  scene.backup = undefined
  return 'a deadline passes while the source is cut off'
}

interface System {
  readonly catchingUp?: readonly unknown[]
  readonly cluster?: { readonly shards: readonly unknown[] }
}

async function pay(scene: Scene, type: 'invoice' | 'bill', key: string): Promise<void> {
  const { stream, database, definitions } = scene.host
  const name = scene.newId('payment')
  await stream?.js.publish(`orders.${key}`, JSON.stringify({ type, key, name }))
  if (database === undefined) return
  await inTransaction(database.pool, transaction =>
    database.outbox.in(transaction).actor(definitions[type], key).send({ type: 'NOTE', name }),
  )
}
