import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('a held seat keeps its verdict across a crash, and is freed by a cancellation', async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'directory'),
    ...{ limits: {}, groups: [] },
    moves: [{ row: 'seat', key: 'a', step: 'a', choice: 0 }],
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join('\n'), /frees the seat/)
})
