/** Set `PERDURE_WALKS_SEED` to begin at another seed, and `PERDURE_TEST_EFFORT=soak` for 2,000 of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playOrder } from '#test/support/doubtful-orders.ts'
import { runs } from '#test/support/effort.ts'

/** The runner takes a file for hanging if no test ends for ten minutes, which a soak on a busy machine exceeds. */
const SEEDS_PER_TEST = 50
const first = Number(process.env.PERDURE_WALKS_SEED ?? 1)
const end = first + runs(2_000)

for (let from = first; from < end; from += SEEDS_PER_TEST)
  test(`generated orders charge nobody twice, and forget no charge, from seed ${from}`, async t => {
    let [all, needless] = [0, 0]
    for (let seed = from; seed < Math.min(from + SEEDS_PER_TEST, end); seed++) {
      const { lines, findings, alarms } = await playOrder(seed)
      assert.deepEqual(findings, [], [...lines, ...findings].join('\n'))
      all += alarms.all
      needless += alarms.needless
    }
    t.diagnostic(`${all} calls are listed as in doubt, of which ${needless} were never charged`)
  })
