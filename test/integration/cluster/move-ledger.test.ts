/** The ledger (test/ledger), with a move in the middle of each plan. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCOUNT } from '#test/ledger/actors/parts.ts'
import { drawPlan } from '#test/ledger/plan.ts'
import { play } from '#test/ledger/play.ts'
import { report } from '#test/ledger/shrink.ts'
import { isSoak } from '#test/support/effort.ts'

for (let seed = 1; seed <= (isSoak ? 12 : 1); seed++)
  test(`the six promises hold across a move for the seed ${seed}`, async () => {
    const drawn = drawPlan(seed, seed % 3 === 0 ? 'cluster' : 'directory')
    // A row is skipped if its actor has been erased, so this row names the account instead of a drawn actor.
    const move = { row: 'move', key: ACCOUNT, step: ACCOUNT, choice: 0 } as const
    const moves = drawn.moves.toSpliced(drawn.moves.length >> 1, 0, move)
    const plan = { ...drawn, moves }
    const result = await play(plan)
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.match(result.lines.join(), /moves its actors/)
  })
