import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

for (const host of ['virtual', 'directory'] as const)
  test(`the six promises hold for deferred events (${host})`, async () => {
    const { lines, findings } = await play({
      ...drawPlan(1, host),
      ...{ limits: {}, groups: [] },
      moves: [0, 1, 2, 3, 4, 5].map(choice => ({ row: 'earlyEvents', key: 'a', step: 'a', choice })),
    })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(lines.join(), /a,b,c, and is opened.*quarantined.*reset.*terminated.*erased/)
    if (host === 'directory') assert.match(lines.join(), /is restored/)
  })
