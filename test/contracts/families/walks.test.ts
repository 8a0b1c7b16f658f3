/** A sample of the walks of `npm run soak`. `PERDURE_WALKS_SEED` sets the first seed, `PERDURE_WALKS` their number. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runs } from '#test/support/effort.ts'
import { walk } from './walks.ts'

const count = Number(process.env.PERDURE_WALKS ?? runs(100))
const seed = Number(process.env.PERDURE_WALKS_SEED ?? 1)

test(`${count} machines with children behave as under XState, from seed ${seed}`, async t => {
  const { differences, ...counts } = await walk(seed, count)
  t.diagnostic(`seed ${seed}: ${JSON.stringify(counts)}`)
  assert.deepEqual(differences.slice(0, 2), [])
  assert.ok(
    counts.births > 5 * count && counts.messages > 3 * count,
    `they went nowhere: ${JSON.stringify(counts)}`,
  )
})
