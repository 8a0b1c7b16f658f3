import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold for a repeated ask, with and without a crash', async () => {
  const plan = drawPlan(1, 'virtual')
  const moves = [0, 1].map(choice => ({ row: 'repeatedAsk', key: 'a', step: 'a', choice }) as const)
  const { lines, findings } = await play({ ...plan, moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.equal(lines.filter(line => line.includes('answers a repeated ask')).length, 2)
})
