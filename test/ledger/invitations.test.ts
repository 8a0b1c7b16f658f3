import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('an invitation keeps its token across a crash, and shares neither it nor its readers with the next one', async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'directory'),
    ...{ limits: {}, groups: [] },
    moves: [{ row: 'invitation', key: 'a', step: 'a', choice: 0 }],
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join('\n'), /is erased and sent again/)
})
