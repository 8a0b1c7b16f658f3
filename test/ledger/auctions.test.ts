import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test("a grant's values and the end of a stream of events hold through a restart", async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'directory'),
    moves: [{ row: 'auction', key: 'a', step: 'a', choice: 0 }],
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /a page follows the auction to its end, while the process restarts/)
})
