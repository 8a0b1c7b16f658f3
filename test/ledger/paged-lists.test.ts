import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

for (const host of ['virtual', 'directory', 'cluster'] as const)
  test(`a cursor outlasts a crash (${host})`, async () => {
    const moves = [{ row: 'pagedList', key: 'a', step: 'a', choice: 0 }] as const
    const { lines, findings } = await play({ ...drawPlan(1, host), limits: {}, groups: [], moves })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(lines.join('\n'), /its cursor gives the rest/)
  })
