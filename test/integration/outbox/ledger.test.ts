/** The ledger (test/ledger), with clients that also write to an outbox. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { drawPlan, type Move } from '#test/ledger/plan.ts'
import { play } from '#test/ledger/play.ts'
import { report } from '#test/ledger/shrink.ts'
import { isSoak } from '#test/support/effort.ts'
import { type PostgresServer, startPostgres } from '#test/support/postgres.ts'

let postgres: PostgresServer

before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop())

for (let seed = isSoak ? 1 : 2; seed <= (isSoak ? 60 : 3); seed++)
  test(`the six promises hold with an outbox for the seed ${seed}`, async () => {
    const drawn = drawPlan(seed, seed % 3 === 0 ? 'cluster' : 'directory')
    const moves = drawn.moves.flatMap((move, index): Move[] =>
      index % 2 === 0 ? [move] : [{ ...move, row: 'transaction' }, move],
    )
    if (seed % 2 === 1) moves.unshift({ ...moves[0]!, row: 'secondStore' })
    moves.splice(4, 0, { ...moves[0]!, row: 'catchesUp' })
    const plan = { ...drawn, moves }
    const result = await play(plan, { pool: postgres.pool })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.match(result.lines.join(), /deadlines pass/)
    assert.match(result.lines.join(), /to the outbox/)
  })
