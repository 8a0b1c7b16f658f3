/** Tests that the simulation finds no failure, that it detects injected bugs, and that a seed reproduces a run. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isSoak, slow, slowTest } from '#test/support/effort.js'
import { namesOfSeed } from '#test/support/names.js'
import { EXPECTED } from './checks/coverage.js'
import { simulations } from './kinds.js'
import { sabotages } from './sabotage.js'
import { replayCommand, runSeeds, seedRange } from './seeds.js'
import type { SimulationResult } from './simulation.js'

/**
 * Seeds run in rounds until every expected event has occurred. The first round has seeds that are known to reach the
 * rare events, so it is usually the last. `npm run soak` runs thousands.
 */
const FIRST_ROUND = {
  embedded: [1, 3, 25, 49, 51, 70, 139, 1292, 18052],
  cluster: [1, 2, 23, 39, 49, 488, 14010, 15226],
}
const LATER_ROUNDS = seedRange(0, 24).map(round => seedRange(3 + 10 * round, 10))
/** A run has stalled if it takes this many times the tasks that its seed takes without sabotage. */
const STALLED_FACTOR = 2
const KINDS = ['embedded', 'cluster'] as const
/** The number of seeds within which a sabotage must be detected. */
const SEEDS_TO_NOTICE = 60

suite('the simulation', () => {
  // With short effort, the determinism test below stands in for these.
  for (const kind of KINDS)
    slowTest(`random runs violate no guarantee: ${kind}`, async t => {
      let missing = [...EXPECTED[kind]]
      for (const seeds of [FIRST_ROUND[kind], ...LATER_ROUNDS]) {
        if (missing.length === 0) break
        // One worker process, to leave CPU for the other tests.
        const { failures, counts, ...summary } = await runSeeds({ seeds, workers: 1, kind })
        missing = missing.filter(what => counts[what] === undefined)
        // The runner takes a file for hanging unless tests keep ending.
        await t.test(`seeds ${seeds.join(', ')}`, round => {
          const reports = failures.map(({ seed, failure }) => `${failure}\n  ${replayCommand(seed, kind)}`)
          assert.equal(reports.length, 0, reports.join('\n'))
          assert.equal(summary.seeds, seeds.length)
          round.diagnostic(`${summary.crashes} deaths, ${summary.seconds} s; not yet: ${missing}`)
        })
        if (failures.length > 0) return
      }
      assert.deepEqual(missing, [], 'what never happened was not tested')
    })

  for (const kind of KINDS)
    test(`the same seed gives the same run: ${kind}`, kind === 'embedded' ? {} : slow, async () => {
      const simulate = simulations[kind]
      const traces = new Set<string>()
      for (const seed of isSoak ? [3, 4] : [4]) {
        const [first, second] = [await simulate({ seed }), await simulate({ seed })]
        assert.equal(first.failure, undefined, replayCommand(seed, kind))
        assert.equal(first.trace, second.trace, `seed ${seed}`)
        assert.deepEqual(first, second)
        traces.add(first.trace)
      }
      assert.equal(traces.size, isSoak ? 2 : 1)
    })

  test('a run under the deprecated names violates no guarantee', async () => {
    const seed = 3
    assert.ok(namesOfSeed(seed).isDeprecated)
    assert.equal((await simulations.embedded({ seed })).failure, undefined, replayCommand(seed, 'embedded'))
  })

  for (const sabotage of sabotages)
    slowTest(`catches ${sabotage.name}`, async t => {
      const simulate = simulations[sabotage.in ?? 'embedded']
      const found = await firstFailure(async seed => {
        const stepsMax =
          sabotage.stalls && !isSoak ? STALLED_FACTOR * (await simulate({ seed })).steps : undefined
        return await simulate({ seed, sabotage, stepsMax })
      }, sabotage.likelySeed)
      assert.ok(found !== undefined, `${SEEDS_TO_NOTICE} seeds did not notice`)
      if (sabotage.failure !== undefined) assert.match(found.failure!, sabotage.failure)
      t.diagnostic(`seed ${found.seed}: ${found.failure?.split('\n')[0]}`)
    })

  slowTest('the command line reproduces a failing seed', async () => {
    const sabotage = sabotages[0]!
    const found = await firstFailure(seed => simulations.embedded({ seed, sabotage }))
    assert.ok(found?.failure !== undefined)
    const run = fileURLToPath(new URL('./run.js', import.meta.url))
    const args = [run, '--seed', String(found.seed), '--sabotage', sabotage.name]
    const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.equal(status, 1)
    assert.ok(stdout.includes(`FAILED: ${found.failure}`), stdout)
    assert.ok(stdout.includes(found.trace), 'the run was another one')
  })
})

async function firstFailure(run: (seed: number) => Promise<SimulationResult>, first = 1) {
  for (const seed of new Set([first, ...Array.from({ length: SEEDS_TO_NOTICE }, (_, at) => at + 1)])) {
    const result = await run(seed)
    if (result.failure !== undefined) return result
  }
  return undefined
}
