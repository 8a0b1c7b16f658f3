import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test("the six promises hold when a crash interrupts a tool with replay: 'never'", async () => {
  const happened: string[] = []
  for (let seed = 1; seed <= 4; seed++) {
    const plan = drawPlan(seed, 'virtual')
    const added = { ...plan.moves[0]!, row: 'onceTool', turns: undefined } as const
    const { lines, findings } = await play({ ...plan, moves: [...plan.moves, added] })
    assert.deepEqual(findings, [], lines.join('\n'))
    happened.push(...lines)
  }
  assert.match(happened.join(), /the tool of refunder\S+ runs while/)
})
