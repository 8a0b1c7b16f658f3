import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

for (const host of ['virtual', 'directory'] as const)
  test(`the six promises hold for queued messages and calls (${host})`, async () => {
    const { lines, findings } = await play({
      ...drawPlan(1, host),
      ...{ limits: {}, groups: [] },
      moves: (['sendsNotes', 'queuedCalls', 'quarantinedCalls'] as const).flatMap(row =>
        [0, 1].map(choice => ({ row, key: 'a', step: 'a', choice })),
      ),
    })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(
      lines.join(),
      /sends, and is opened.*sends, and is canceled.*calls, and is opened.*calls, and is canceled/,
    )
  })

test('calls that a quarantined actor has no room to hold are queued, and each gets its reply', async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'virtual'),
    ...{ limits: { heldCommandsMax: 1 }, groups: [] },
    moves: [{ row: 'quarantinedCalls', key: 'a', step: 'a', choice: 0 }],
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /has 11 queued calls in a quarantine, and is opened/)
})
