import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

for (const [row, ending] of [
  ['callsInDoubt', 'is canceled'],
  ['unansweredCalls', 'runs out of attempts'],
] as const)
  test(`the six promises hold when a payroll ${ending}, and leaves calls in doubt`, async () => {
    const happened: string[] = []
    for (let seed = 1; seed <= 3; seed++) {
      const plan = drawPlan(seed, 'virtual')
      const added = { ...plan.moves[0]!, row, turns: undefined } as const
      const { lines, findings } = await play({ ...plan, moves: [...plan.moves, added] })
      assert.deepEqual(findings, [], lines.join('\n'))
      happened.push(...lines)
    }
    assert.match(happened.join(), new RegExp(`${ending} with [12] in doubt`))
  })
