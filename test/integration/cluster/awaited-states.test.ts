import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from '#test/ledger/plan.ts'
import { play } from '#test/ledger/play.ts'

test('the six promises hold for an ask that waits behind a send, with and without a takeover', async () => {
  const plan = drawPlan(1, 'cluster')
  const moves = [0, 0, 1].map(choice => ({ row: 'awaitedState', key: 'a', step: 'a', choice }) as const)
  const { lines, findings } = await play({ ...plan, moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.equal(lines.filter(line => line.includes('answers a waiting ask')).length, 3)
})
