/** An actor that has deferred events is upgraded to a new version. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { z } from 'zod'
import { type AnyDefinition, defineStore } from '#runtime/index.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { assertReplays, deadLetters } from '#test/support/engine-fixture.ts'
import { startOld } from '#test/support/versioned-orders.ts'
import { withWallets } from '#test/support/wallets.ts'

/** A booking on version 1 that holds its confirmation and two refunds. */
async function startHolding(t: TestContext, defineNext: (first: AnyDefinition) => AnyDefinition) {
  const { world, booking } = bookingWith({ onBug: 'wait', events: { REFUND: z.looseObject({}) } })
  const next = defineNext(booking) as typeof booking
  const { rt } = withWallets(t, [next])
  const handle = rt.actor(next, 'b')
  await startOld(rt, handle.id)
  await handle.send({ type: 'CONFIRM' })
  for (const cents of [1, 2]) await handle.send({ type: 'REFUND', cents }, { id: `r-${cents}` })
  const refunds = async (lost: string[] = []) => {
    await rt.advance('1m')
    assertReplays(rt)
    assert.deepEqual(
      deadLetters(rt).map(({ command }) => Object(command).event.type),
      lost,
    )
    return (await handle.getSnapshot())?.context.refunds
  }
  return { world, rt, handle, refunds }
}

/** Its gateway works, and its schema converts amounts. */
const secondVersion = (options?: object) => (first: AnyDefinition) => {
  const { world, booking } = bookingWith({
    version: '2',
    previous: [first],
    migrate: ({ value, context }: { value: unknown; context: unknown }) => ({ value, context }),
    events: { REFUND: z.object({ cents: z.number().transform(async euros => euros * 100) }) },
    ...options,
  })
  world.error = undefined
  return booking
}

test('they pass the new schema once, and keep their order and ids, even if the new version has no list', async t => {
  const { rt, handle, refunds } = await startHolding(t, secondVersion({ defer: undefined }))
  await handle.upgrade()
  await rt.crash()
  assert.deepEqual(await refunds(), [100, 200])
  assert.equal((await handle.send({ type: 'REFUND', cents: 1 }, { id: 'r-1' })).duplicate, true)
})

test('a migration to an idle state releases them', async t => {
  const migrate = () => ({ value: 'unconfirmed', context: { refunds: [] } })
  const { handle, refunds } = await startHolding(t, secondVersion({ migrate }))
  await handle.send({ type: 'WAIT' })
  await handle.upgrade()
  assert.deepEqual(await refunds(), [100, 200])
})

test('the one on which the actor is suspended passes the new schema too', async t => {
  const { world, handle, refunds } = await startHolding(t, secondVersion())
  Object.assign(world, { error: undefined, hasBug: true })
  assert.deepEqual(await refunds(), [])
  await handle.send({ type: 'REFUND', cents: 3 })
  await handle.upgrade()
  assert.deepEqual(await refunds(), [100, 200, 300])
})

test('a new version that is no machine gets them at once', async t => {
  const { handle, refunds } = await startHolding(t, first =>
    defineStore({
      type: 'booking',
      version: '2',
      previous: [first],
      migrate: () => ({ context: { refunds: [] } }),
      store: {
        context: { refunds: [] as number[] },
        on: { REFUND: ({ refunds }, { cents }: { cents: number }) => ({ refunds: [...refunds, cents] }) },
      },
    }),
  )
  await handle.send({ type: 'WAIT' })
  await handle.upgrade()
  assert.deepEqual(await refunds(['CONFIRM']), [1, 2])
})
