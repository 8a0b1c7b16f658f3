import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold for a kept input and for `$changed`, through a crash', async () => {
  for (let seed = 1; seed <= 2; seed++) {
    const plan = drawPlan(seed, 'virtual')
    const added = { ...plan.moves[0]!, row: 'keptRecord', turns: undefined } as const
    const { lines, findings } = await play({ ...plan, moves: [added, ...plan.moves] })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.match(lines.join(), /quote\/\S+ makes a call/)
  }
})
