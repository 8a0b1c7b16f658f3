/**
 * A trip is stopped during its charge or its refund, or loses a race. It must be refunded under one key, and an event
 * that it never receives must become a dead letter.
 */
import { TRIPS } from './actors/trip.js'
import { deadLettersOf } from './operator.js'
import type { Row } from './rows.js'

export const stoppedTripRow: Row = {
  weight: 0.5,
  hosts: ['virtual'],
  async run(scene, { pick }) {
    const { host, outside, findings } = scene
    const key = scene.newId('trip')
    const trip = pick(TRIPS)!
    const handle = host.client.actor(host.definitions.trip, key)
    await host.awaited(outside.repair(host.client))
    if (trip === 'undo after its charge') outside.inject(`${key}.charge`, 'late')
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
    if (trip !== 'loser of a race') await host.awaited(handle.cancel('by the plan'))
    await host.awaited(outside.repair(host.client))
    await host.awaited(handle.waitFor('done'))

    if (keysOf('refund').size !== 1) findings.push(`promise 4: ${key} has ${keysOf('refund').size} refunds`)
    const hasLetter = (await deadLettersOf(scene)).some(({ address }) => address === `trip/${key}`)
    if (trip !== 'loser of a race' && !hasLetter) findings.push(`promise 1: the event of ${key} has vanished`)
    if (trip === 'loser of a race' && keysOf('apology').size !== 1)
      findings.push(`promise 4: ${key} has dropped its task`)
    return `${key} is stopped as ${trip}`
  },
}
