import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

for (const host of ['directory', 'cluster'] as const)
  test(`a search finds each actor by the attributes that an edit has added (${host})`, async () => {
    const moves = [{ row: 'addedAttributes', key: 'a', step: 'a', choice: 0 }] as const
    const { lines, findings } = await play({ ...drawPlan(1, host), limits: {}, groups: [], moves })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(lines.join('\n'), /an edit indexes the permits of .*, a renewal gives StepFailed/)
  })
