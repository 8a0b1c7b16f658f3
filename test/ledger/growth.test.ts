import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold for a group from a past time, and for concurrent erasures', async () => {
  const happened: string[] = []
  const hasGroupBegun = () => happened.some(line => line.includes('a group begins at a past time'))
  // That row needs published events, which few plans may lack. The test then goes on with further seeds.
  for (let seed = 1; seed <= 4 || (seed <= 40 && !hasGroupBegun()); seed++) {
    const plan = drawPlan(seed, 'virtual')
    const added = (['groupFromTime', 'eraseTogether'] as const).map(row => ({ ...plan.moves[0]!, row }))
    const { lines, findings } = await play({ ...plan, moves: [...plan.moves, ...added] })
    assert.deepEqual(findings, [], lines.join('\n'))
    happened.push(...lines)
  }
  assert.ok(hasGroupBegun())
  assert.match(happened.join(), /erases \d+ actors together/)
})
