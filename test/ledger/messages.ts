/**
 * Other actors send or call a tally more often than it has room for, also in a quarantine.
 * Each note is read once, can be found, or gives its caller an error.
 */
import { until } from '#test/support/until.ts'
import { RECORD_BYTES_MAX } from './actors/parts.ts'
import { LAST_NOTE } from './actors/tally.ts'
import { deadLettersOf } from './operator.ts'
import { NAMES } from './queued-events.ts'
import type { Row } from './rows.ts'
import { queuedFor, type Scene } from './scene.ts'

export function messageRows(
  crash: Row['run'],
): Record<'sendsNotes' | 'queuedCalls' | 'quarantinedCalls', Row> {
  const rowOf = (verb: 'sends' | 'calls', isQuarantined = false): Row => ({
    weight: 0.5,
    async run(scene, draw) {
      const { activitiesRunningMax, deployCommandsMax } = scene.host.setup.limits
      // The tally's activity would wait for the slots of late responses.
      if ((activitiesRunningMax ?? deployCommandsMax) !== undefined) return undefined
      return deliver(scene, verb, draw.pick([true, false])!, isQuarantined, () => crash(scene, draw))
    },
  })
  return { sendsNotes: rowOf('sends'), queuedCalls: rowOf('calls'), quarantinedCalls: rowOf('calls', true) }
}

async function deliver(
  scene: Scene,
  verb: 'sends' | 'calls',
  isOpened: boolean,
  isQuarantined: boolean,
  meanwhile: () => Promise<unknown>,
): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('tally')
  const address = `tally/${key}`
  const tally = () => host.client.actor(host.definitions.tally, key)
  const courier = (names: readonly string[]) =>
    host.client.actor(host.definitions.courier, `${key}-${names[0]}`)
  // Six of them fit.
  const bytes = (host.setup.limits.recordBytesMax ?? RECORD_BYTES_MAX) / 7.5
  const { heldCommandsMax = 6 } = host.setup.limits
  const queued = NAMES.length - (isQuarantined ? Math.min(6, heldCommandsMax) : 6)
  const send = (names: readonly string[]) => host.awaited(courier(names).start({ verb, key, names, bytes }))
  const untilQueued = (count: number) =>
    until(async () => (await queuedFor(scene, address)) === count || undefined)
  const expect = (promise: number, what: string, found: unknown, expected: unknown): void => {
    if (String(found) !== String(expected))
      findings.push(`promise ${promise}: ${what} of ${address} are ${found} instead of ${expected}`)
  }

  await host.awaited(tally().start([]))
  if (isQuarantined) await until(() => tally().quarantine('by the plan'))
  const rounds = verb === 'sends' ? [NAMES] : NAMES.map(name => [name])
  for (const names of rounds) await send(names)
  await meanwhile()
  await untilQueued(queued)
  if (isQuarantined) await until(() => tally().release())
  await host.awaited<unknown>(isOpened ? tally().send({ type: 'OPEN' }) : tally().cancel('a test'))
  await untilQueued(0)
  await send([LAST_NOTE])
  const replies = await host.awaited(Promise.all(rounds.map(names => courier(names).output())))
  if (verb === 'calls') expect(4, 'the replies', replies, isOpened ? NAMES : NAMES.map(() => 'error'))
  if (isOpened) {
    const read = (await host.awaited(tally().output())) as string[]
    // Only the notes of one sender have an order.
    if (verb === 'sends') expect(1, 'the notes', read, NAMES)
    else expect(1, 'the notes', read.toSorted(), NAMES.toSorted())
  }
  // A canceled tally has read no note, neither of those in its mailbox nor of those that were queued.
  const lost = verb === 'sends' && !isOpened ? [...NAMES, LAST_NOTE] : []
  const letters = await until(async () => {
    const found = (await deadLettersOf(scene)).filter(letter => letter.address === address)
    return found.length >= lost.length ? found : undefined
  })
  expect(1, 'the dead letters', letters.map(({ command }) => Object(command).event.name).sort(), lost.sort())
  return `${address} has ${queued} queued ${verb}${isQuarantined ? ' in a quarantine' : ''}, and is ${isOpened ? 'opened' : 'canceled'}`
}
