import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold through a stop that waits for a consumer', async () => {
  const plan = drawPlan(1, 'directory')
  const added = { ...plan.moves[0]!, row: 'orderlyStop', turns: undefined } as const
  const { lines, findings } = await play({ ...plan, moves: [added, ...plan.moves.slice(0, 5)] })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /the process stops under a slow consumer/)
})
