/** The work that 0.6 had begun when it was killed. */

import { setTimeout as delay } from 'node:timers/promises'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { createRuntime, NonRetryableError } from '#runtime/index.ts'
import type { Host } from '../hosts.ts'
import { booking, claimOf, contract, LINES, ledger, optionsOf, payout, signupOf, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const { servers } = host
  const nats = servers ? await connect({ servers }) : undefined
  if (nats) await (await jetstreamManager(nats)).streams.add({ name: 'LINES', subjects: ['lines'] })
  const unchanged = [payout, booking, contract, ledger]
  const [oldSignup, oldClaim] = [signupOf('unpatched'), claimOf(false)]
  const first = await createRuntime({ actors: [...unchanged, oldSignup, oldClaim], ...optionsOf(host) })
  await first.actor(oldSignup, 'late').start()
  await first.actor(oldSignup, 'late').waitFor('#GO')
  await first.actor(oldClaim, 'c').start({ cents: 900 })
  await first.stop()

  world.hasBug = true
  world.call = async (name, key) => {
    if (name.endsWith(' pay')) throw new Error('503')
    if (name === 'unrefunded refund') throw new NonRetryableError('no account')
    return key
  }
  const [signup, claim] = [signupOf('patched'), claimOf(true)]
  const runtime = await createRuntime({ actors: [...unchanged, signup, claim], ...optionsOf(host) })
  await runtime.actor(signup, 'late').send({ type: 'GO' })
  await runtime.actor(claim, 'c').send({ type: 'NOTE' })
  for (const key of ['paused', 'rekeyed'])
    await runtime.actor(payout, key).start(undefined, { id: `start-${key}` })
  for (const key of ['open', 'unrefunded'])
    await runtime.actor(booking, key).start(undefined, { id: `start-${key}` })
  for (const key of ['erased', 'kept']) await runtime.actor(contract, key).start()
  await runtime.actor(booking, 'unrefunded').send({ type: 'LOST' })
  await runtime.actor(ledger, 'l').start()
  if (nats) for (let at = 0; at < LINES; at++) await jetstream(nats).publish('lines', String(at))
  await delay(10_000)
  await runtime.actor(payout, 'rekeyed').settle('pay', { as: 'newKey', reason: 'a stored error' })
  await delay(8000)
}
