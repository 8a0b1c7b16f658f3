import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold for consumers that gather their commits, through a crash', async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const plan = drawPlan(seed, 'virtual')
    const { lines, findings } = await play({
      ...plan,
      groups: [...new Set(plan.actors.map(({ type }) => type))],
      gatherMs: 1_000,
      moves: [...plan.moves, { ...plan.moves[0]!, row: 'crash' }],
    })
    assert.deepEqual(findings, [], lines.join('\n'))
  }
})
