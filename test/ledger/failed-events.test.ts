import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCOUNT } from './actors/parts.ts'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test("the six promises hold when an operator fails a consumer's event, through a crash", async () => {
  const happened: string[] = []
  for (let seed = 1; seed <= 4; seed++) {
    const plan = drawPlan(seed, 'virtual')
    // The plan's own moves may publish nothing, so the account gets an event first.
    const rows = ['send', 'failedEvent'] as const
    const added = rows.map(row => ({ row, key: ACCOUNT, step: ACCOUNT, choice: 0 }))
    const { lines, findings } = await play({ ...plan, moves: [...plan.moves, ...added] })
    assert.deepEqual(findings, [], lines.join('\n'))
    happened.push(...lines)
  }
  assert.match(happened.join(), /an operator fails one of \d+ events/)
})
