import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCOUNT } from './actors/parts.ts'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold when an operator resets a consumer group', async () => {
  const happened: string[] = []
  for (let seed = 1; seed <= 4; seed++) {
    const plan = drawPlan(seed, 'virtual')
    const reset = { row: 'groupReset', key: ACCOUNT, step: ACCOUNT, choice: seed } as const
    const { lines, findings } = await play({ ...plan, moves: [reset, ...plan.moves] })
    assert.deepEqual(findings, [], lines.join('\n'))
    happened.push(...lines)
  }
  assert.match(happened.join(), /resets a group to before [1-9]\d* events, and its consumer goes on/)
})
