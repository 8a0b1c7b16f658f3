/** Client contract: rule 5 of `defer`, by which the `until` of an `ask` counts only from when its event is applied. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '#runtime/index.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { until } from '#test/support/until.ts'
import type { FixtureMaker } from './client-fixtures.ts'

const refund = (cents: number) => ({ type: 'REFUND', cents })

async function request(client: Client, path: string, event?: object) {
  const init = event && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(event),
  }
  return JSON.parse(
    await (await client.fetch(new Request(`http://shop.test/actors/booking/b/${path}`, init))).text(),
  )
}

const untilDeferred = (client: Client, count: number) =>
  until(async () => (await request(client, 'why')).why.deferredEvents?.length === count || undefined)

export function clientDeferredContract(name: string, open: FixtureMaker): void {
  test(`${name}: the until of an ask counts from when its deferred event is applied`, async () => {
    const { world, booking } = bookingWith({ unhandled: 'refuse' })
    await using fixture = await open([booking])
    const { client } = fixture
    const handle = client.actor(booking, 'b')
    await handle.start()
    const { held, snapshot } = await handle.ask({ type: 'CONFIRM' })
    assert.deepEqual([held, snapshot.value], [true, 'charging'])
    await assert.rejects(handle.ask(refund(1), { id: 'r', until: 'charging', timeoutMs: 500 }), {
      code: 'Timeout',
    })

    const asks = [
      () => handle.ask(refund(1), { id: 'r', until: 'confirmed' }),
      () => handle.ask(refund(2), { until: 'confirmed' }),
      () => handle.ask(refund(3), { until: () => true }),
      () => request(client, 'ask?until=confirmed', refund(4)),
      () => handle.ask({ type: 'CANCEL' }, { until: 'done' }),
      () => handle.ask(refund(5), { until: 'done' }),
    ]
    const outcomes = []
    for (const ask of asks) {
      outcomes.push(
        ask().then(
          ({ handled, held, snapshot }) =>
            `${handled && !held} ${snapshot.value} ${snapshot.context.refunds}`,
          error => error.code,
        ),
      )
      await untilDeferred(client, outcomes.length + 1)
    }
    world.error = undefined
    assert.deepEqual(await Promise.all(outcomes), [
      'true confirmed 1',
      'true confirmed 1,2',
      'true refunding 1,2,3',
      'true confirmed 1,2,3,4',
      'true canceled 1,2,3,4',
      'NotHandled',
    ])
  })

  test(`${name}: an ask whose deferred event is refused or throws gets the error`, async () => {
    for (const [hasBug, code] of [
      [false, 'NotHandled'],
      [true, 'StepFailed'],
    ] as const) {
      const { world, booking } = bookingWith({ unhandled: 'refuse' })
      await using fixture = await open([booking])
      const handle = fixture.client.actor(booking, 'b')
      await handle.send({ type: 'CONFIRM' }, { start: {} })
      const rejected = assert.rejects(handle.ask(refund(5_000), { until: 'confirmed' }), { code })
      await untilDeferred(fixture.client, 2)
      Object.assign(world, { hasBug, error: undefined })
      await rejected
    }
  })
}
