/** A stream brings an actor more notes than it has room for. Whatever follows, each is read in order, can be found, or is erased. */
import type { Debt } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { RECORD_BYTES_MAX } from './actors/parts.ts'
import { LAST_NOTE, refusedTallies } from './actors/tally.ts'
import { deadLettersOf } from './operator.ts'
import { queuedFor, type Scene } from './scene.ts'
import { drainStream } from './stream.ts'

export const QUEUE_FATES = ['opened', 'retried', 'canceled', 'erased'] as const
export const NAMES = Array.from({ length: 12 }, (_, index) => `note-${index}`)

export async function overflow(
  scene: Scene,
  fate: (typeof QUEUE_FATES)[number],
  meanwhile: () => Promise<unknown>,
): Promise<string | undefined> {
  const { host, findings } = scene
  const { stream, setup } = host
  if (stream === undefined) return undefined
  const key = scene.newId('tally')
  const address = `tally/${key}`
  const handle = () => host.client.actor(host.definitions.tally, key)
  const publish = (name: string, secret = '') =>
    stream.js.publish(`orders.${key}`, JSON.stringify({ type: 'tally', key, name, secret }))
  const queued = () => queuedFor(scene, address)
  const letters = async () => (await deadLettersOf(scene)).filter(letter => letter.address === address)
  const expect = (promise: number, what: string, found: unknown, expected: unknown): void => {
    if (String(found) !== String(expected))
      findings.push(`promise ${promise}: ${what} of ${address} are ${found} instead of ${expected}`)
  }

  await handle().start([])
  const { recordBytesMax = RECORD_BYTES_MAX, deployCommandsMax = Number.POSITIVE_INFINITY } = setup.limits
  // Six of them fit.
  for (const name of NAMES) await publish(name, 'x'.repeat(recordBytesMax / 7.5))
  await drainStream(scene)
  const count = Math.min(6, deployCommandsMax / 2)
  await meanwhile()
  await until(async () => (await queued()) === count || undefined)

  const { debts } = await until(() => scene.http<{ debts: Debt[] }>(`/actors/${address}/debts`))
  expect(1, 'the unreceived notes', debts.find(({ kind }) => kind === 'event')?.count, 6 + count)

  if (fate === 'retried') refusedTallies.add(key)
  // Requests are repeated, since shards move back after a member's failure.
  if (fate === 'erased') await until(() => handle().erase())
  else await (fate === 'canceled' ? handle().cancel('a test') : handle().send({ type: 'OPEN' }))
  if (fate === 'retried') {
    await until(async () => Object(await handle().getSnapshot()).status === 'error' || undefined)
    refusedTallies.delete(key)
    await until(() => handle().retry({ resume: true }))
  }
  await until(async () => (await queued()) === 0 || undefined)
  // A canceled tally never receives the notes in its mailbox, so those become dead letters too.
  const kept = { opened: 6 + count, retried: 6 + count, canceled: 0, erased: NAMES.length }[fate]
  if (fate === 'opened' || fate === 'retried') {
    await publish(LAST_NOTE)
    expect(1, 'the notes', await host.awaited(handle().output()), NAMES.slice(0, kept))
  }
  if (fate === 'erased') expect(6, 'the remains', await handle().getSnapshot(), undefined)
  await until(async () => (await letters()).length >= NAMES.length - kept || undefined)
  const dead = (await letters()).map(({ command }) => Object(command).event.name)
  expect(fate === 'erased' ? 6 : 1, 'the dead letters', dead.sort(), NAMES.slice(kept).sort())
  await stream.streams.purge('ORDERS', { filter: `orders.${key}` })
  return `${address} has ${count} queued notes, and is ${fate}`
}
