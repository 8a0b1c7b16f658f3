/** Set `PERDURE_WALKS_SEED` to begin at another seed, and `PERDURE_TEST_EFFORT=soak` for 2,000 of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playOrder } from '#test/support/doubtful-orders.js'
import { runs } from '#test/support/effort.js'

test('generated orders without options charge nobody twice, and forget no charge', async () => {
  const first = Number(process.env.PERDURE_WALKS_SEED ?? 1)
  for (let seed = first; seed < first + runs(2_000); seed++) {
    const { lines, findings } = await playOrder(seed)
    assert.deepEqual(findings, [], [...lines, ...findings].join('\n'))
  }
})
