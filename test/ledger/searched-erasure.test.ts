import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.js'
import { play } from './play.js'

for (const host of ['virtual', 'directory'] as const)
  test(`an erasure by a complete search misses no actor, across crashes and versions (${host})`, async () => {
    const { lines, findings } = await play({
      ...drawPlan(1, host),
      ...{ hasNewNames: true, limits: {}, groups: [] },
      moves: [0, 1].map(choice => ({ row: 'searchedErasure', key: 'a', step: 'a', choice })),
    })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.equal(lines.filter(line => line.includes('erases the 2 dossiers')).length, 2)
  })
