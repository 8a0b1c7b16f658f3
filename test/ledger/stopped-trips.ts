/**
 * A trip is stopped during its charge or its refund, or loses a race. It must be refunded under one key, and an event
 * that it never receives must become a dead letter. The late result of a charge must reach the `undo`, and no code
 * after it.
 */
import { TRIPS } from './actors/trip.ts'
import { deadLettersOf } from './operator.ts'
import type { Row } from './rows.ts'

export const stoppedTripRow: Row = {
  weight: 0.5,
  hosts: ['virtual'],
  async run(scene, { pick }) {
    const { host, outside, findings } = scene
    const key = scene.newId('trip')
    const trip = pick(TRIPS)!
    const handle = host.client.actor(host.definitions.trip, key)
    await host.awaited(outside.repair(host.client))
    const isChargeLate = trip === 'undo after its charge' || trip === 'loser of a race during its charge'
    const losesRace = trip.startsWith('loser of a race')
    if (isChargeLate) outside.inject(`${key}.charge`, 'late')
    if (trip === 'refund in finally') outside.inject(`${key}.refund`, 'down')
    await host.awaited(handle.start(trip))
    await host.settle()
    const keysOf = (name: string) =>
      new Set(
        outside.calls.filter(call => call.isDone && call.step === `${key}.${name}`).map(call => call.key),
      )
    // Calls do not begin while the runtime is paused.
    if (keysOf('charge').size === 0) return void (await host.awaited(handle.terminate('by the plan')))

    await host.awaited(handle.send({ type: 'FULL' }))
    if (!losesRace) await host.awaited(handle.cancel('by the plan'))
    await host.awaited(outside.repair(host.client))
    await host.awaited(handle.waitFor('done'))

    if (keysOf('refund').size !== 1) findings.push(`promise 4: ${key} has ${keysOf('refund').size} refunds`)
    const hasLetter = (await deadLettersOf(scene)).some(({ address }) => address === `trip/${key}`)
    if (!losesRace && !hasLetter) findings.push(`promise 1: the event of ${key} has vanished`)
    if (keysOf('ticket').size > 0) findings.push(`promise 4: ${key} has got a ticket and a refund`)
    if (losesRace && keysOf('apology').size !== 1) findings.push(`promise 4: ${key} has dropped its apology`)
    return `${key} is stopped as ${trip}`
  },
}
