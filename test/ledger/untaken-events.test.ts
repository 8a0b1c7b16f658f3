import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCOUNT } from './actors/parts.ts'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold for an untaken event, a failed action and a repeat after an erasure', async () => {
  for (const seed of [1, 2]) {
    const plan = drawPlan(seed, 'virtual')
    const rows = ['untakenEvent', 'repeatAfterErasure'] as const
    const added = rows.map(row => ({ row, key: ACCOUNT, step: ACCOUNT, choice: 0 }))
    const { lines, findings } = await play({ ...plan, moves: [...added, ...plan.moves] })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(lines.join(), /an operator retries its letters.*its repeated cancellation AlreadyExists/)
  }
})
