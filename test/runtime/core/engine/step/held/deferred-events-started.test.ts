/** A busy machine defers the cancellation of the actor that has started it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { activity, defineMachine, NonRetryableError, starts } from '#runtime/index.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { assertReplays, deadLetters } from '#test/support/engine-fixture.ts'
import { withWallets } from '#test/support/wallets.ts'

test('a retry of the starter undoes the cancellation, keeps an earlier event, and does not charge again', async t => {
  const { world, booking } = bookingWith({ cancelEvent: { type: 'CANCEL' } })
  let isRefused = true
  const check = activity(async () => isRefused && Promise.reject(new NonRetryableError('no visa')))
  const machine = setup({ actors: { book: starts(booking), check } }).createMachine({
    id: 'trip',
    invoke: { src: 'book', input: { key: 'b', input: undefined } },
    initial: 'idle',
    states: { idle: { on: { CHECK: 'checking' } }, checking: { invoke: { src: 'check' } } },
  })
  const trip = defineMachine({ machine, version: '1' })
  const { rt } = withWallets(t, [trip, booking])
  const [starter, started] = [rt.actor(trip, 't'), rt.actor(booking, 'b')]
  const laterState = async () => {
    await rt.advance('5s')
    return (await started.getSnapshot())?.value
  }
  await starter.start()
  await rt.advance(1)
  await started.send({ type: 'CONFIRM' })
  await starter.send({ type: 'CHECK' })
  assert.equal(await laterState(), 'charging')
  world.error = undefined
  assert.equal(await laterState(), 'canceled')
  const { length } = rt.calls('pay')
  isRefused = false
  await starter.retry()
  assert.deepEqual([await laterState(), rt.calls('pay').length, deadLetters(rt)], ['confirmed', length, []])
  assertReplays(rt)
})
