import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type DemoResult, isFaultless } from '#apps/demo/demo.ts'
import { demoJson, demoTable } from '#apps/demo/report.ts'
import { demoSummary } from '#apps/demo/summary.ts'

const result: DemoResult = {
  title: '3 generated orders, seed 1',
  orders: 3,
  commands: 12,
  unhandled: 1,
  kills: 2,
  seconds: 2,
  speed: { ordersPerSecond: 900, commandsPerSecond: 4_200 },
  sendToAppliedMs: { p50: 1.5, p99: 20 },
  sendToSettledMs: { p50: 3, p99: 40 },
  circuitOpened: 4,
  unresolved: 0,
  money: { misplaced: 0, cancelledUnrefunded: 0 },
  journal: {
    steps: 0,
    amounts: new Map(),
    states: new Map([
      ['a', 'delivered'],
      ['b', 'rejected'],
      ['c', 'delivered'],
    ]),
    lost: 0,
    surplus: 0,
    digest: 'f00d'.repeat(16),
    bytes: 30_000,
    freeBytes: 0,
  },
  ledger: {
    requests: 7,
    chargesAsked: 6,
    charges: 2,
    duplicateCharges: 0,
    refunds: 1,
    unanswered: 3,
    failed: 0,
    declined: 1,
    kept: new Map([
      ['a', 10],
      ['c', 10],
    ]),
  },
  agreement: { agreeing: 3, orders: 3, differing: [] },
}

describe("a demo's report", () => {
  it('as JSON has the fields that programs read', () => {
    assert.deepEqual(demoJson(result), {
      orders: 3,
      commands: 12,
      byState: { delivered: 2, rejected: 1 },
      ordersPerSecond: 2,
      commandsPerSecond: 6,
      withoutKills: { ordersPerSecond: 900, commandsPerSecond: 4_200 },
      sendToAppliedMs: { p50: 1.5, p99: 20 },
      sendToSettledMs: { p50: 3, p99: 40 },
      chargesAsked: 6,
      charges: 2,
      duplicateCharges: 0,
      answersUnheard: 3,
      requestsFailed: 0,
      declined: 1,
      refunds: 1,
      circuitOpened: 4,
      cancelledUnrefunded: 0,
      unresolved: 0,
      lost: 0,
      journalBytes: 30_000,
      digest: 'f00d'.repeat(16),
    })
  })

  it('as a table is plain text in a log file', () => {
    const table = demoTable(result, false)
    assert.ok(!table.includes('\u001b'))
    assert.match(table, /delivered +│ +2 │/)
    assert.match(table, /journal, bytes an order +│ +10,000 │/)
    assert.match(table, /agree with orders.csv +│ +3\/3 │/)
  })

  it('shows the throughput without kills before the throughput with kills', () => {
    const rows = /orders a second, without kills +│ +900 │[\s\S]*orders a second, with 2 kills +│ +2 │/
    assert.match(demoTable(result, false), rows)
    const { speed: _, ...calm } = { ...result, kills: 0 }
    assert.match(demoTable(calm, false), /orders a second +│ +2 │/)
  })

  it('shows only the gateway faults that occurred', () => {
    const table = demoTable(result, false)
    assert.match(table, /moved money, answered late or never +│ +3 │/)
    assert.match(table, /circuit breaker opened +│ +4 times │/)
    assert.ok(!table.includes('failed: error'))
  })

  it('as a summary says what was done and what was checked, and has no rate', () => {
    const summary = demoSummary(result, false)
    assert.match(summary, /3 orders in 2.0 s.*killed 2 times.*lost: 12 commands.*Nobody was charged twice/s)
    assert.doesNotMatch(summary, /a second/)
  })

  it('names the orders that differ', () => {
    const agreement = {
      agreeing: 2,
      orders: 3,
      differing: ["b is 'delivered': expected delivered, found rejected"],
    }
    assert.match(demoTable({ ...result, agreement }, false), /b is 'delivered'/)
  })
})

describe("a demo's result", () => {
  it('is faultless when nothing is wrong', () => assert.equal(isFaultless(result), true))

  const { journal, ledger } = result
  for (const [what, faulty] of [
    ['is faulty when a command is lost', { journal: { ...journal, lost: 1 } }],
    ['is faulty when a command was applied twice', { journal: { ...journal, surplus: 1 } }],
    ['is faulty when an order was charged twice', { ledger: { ...ledger, duplicateCharges: 1 } }],
    ['is faulty when money is misplaced', { money: { misplaced: 1, cancelledUnrefunded: 0 } }],
    ['is faulty when the table disagrees', { agreement: { agreeing: 2, orders: 3, differing: [] } }],
  ] as const)
    it(what, () => {
      assert.equal(isFaultless({ ...result, ...faulty }), false)
      const summary = demoSummary({ ...result, ...faulty }, false)
      assert.match(summary, /acknowledged commands lost.*FAILED/s)
      assert.doesNotMatch(summary, /Nothing was lost/)
    })
})
