import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { approved, cancel, delivered, handedOver, OrderLife, purchased } from '../order-life.ts'

const payments = { voucher: 30, debit_card: 20, credit_card: 50 }

describe('a payment split over several instruments', () => {
  it('is charged in order, each under its own key, and added up', async () => {
    const life = await new OrderLife().send(purchased({ payments }), approved, handedOver, delivered)
    assert.deepEqual(life.calls.slice(0, 3), [
      'charge o-1:charge:1',
      'charge o-1:charge:2',
      'charge o-1:charge:3',
    ])
    assert.deepEqual(
      life.entries
        .filter(({ type }) => type === 'CHARGED')
        .map(({ payload }) => [payload.instrument, payload.amount]),
      Object.entries(payments),
    )
    assert.equal(life.snapshot.output?.charged, 100)
  })

  it('with one declined instrument is refunded, newest charge first', async () => {
    const life = new OrderLife()
    life.fail('charge', 'o-1:charge:3')
    await life.send(purchased({ payments }), approved)
    assert.equal(life.stage, 'cancelled')
    assert.deepEqual(life.calls.slice(3), [
      'refund o-1:charge:3',
      'refund o-1:charge:2',
      'refund o-1:charge:1',
    ])
    const { charged, refunded, receipts } = life.snapshot.output!
    assert.deepEqual([charged, refunded, receipts.length], [50, 50, 2])
  })

  it('that is cancelled midway charges no further instruments', async () => {
    const life = new OrderLife()
    life.hold('charge')
    await life.send(purchased({ payments }), approved, cancel)
    await life.release('charge')
    assert.deepEqual(life.calls, ['charge o-1:charge:1', 'refund o-1:charge:1'])
  })

  it('skips instruments with amount 0, so that a free order is not charged', async () => {
    const life = await new OrderLife().send(purchased({ amount: 0, payments: { voucher: 0 } }), approved)
    assert.equal(life.stage, 'awaitingCarrier')
    assert.ok(life.calls.every(call => !call.startsWith('charge')))
  })
})
