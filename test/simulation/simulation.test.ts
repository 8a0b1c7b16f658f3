/** Tests that the simulation finds no failure, that it detects injected bugs, and that a seed reproduces a run. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isSoak, slow, slowTest } from '#test/support/effort.ts'
import { EXPECTED } from './checks/coverage.ts'
import { type Kind, simulations } from './kinds.ts'
import { sabotages } from './sabotage.ts'
import { replayCommand, seedRange } from './seeds.ts'
import type { SimulationResult } from './simulation.ts'

/**
 * Seeds run until every expected event has occurred. These come first: they are known to reach the rare events, so
 * usually no other runs. `npm run soak` runs thousands.
 */
const FIRST_SEEDS = {
  embedded: [1, 3, 25, 36, 49, 51, 70, 71, 75, 139, 1292, 18052, 114, 8],
  cluster: [1, 3, 11, 23, 39, 488, 14010, 15226, 2, 45, 49, 6, 95, 184, 7, 26, 29, 149, 186],
}
const LATER_SEEDS = seedRange(3, 240)
/** A run has stalled if it takes this many times the tasks that its seed takes without sabotage. */
const STALLED_FACTOR = 2
const KINDS = ['embedded', 'cluster'] as const
/** The number of seeds within which a sabotage must be detected. */
const SEEDS_TO_NOTICE = 60

const plainRuns = new Map<string, SimulationResult>()

/** A run without sabotage. The tests share it, since a seed determines its result. */
async function plainRun(kind: Kind, seed: number): Promise<SimulationResult> {
  const name = `${kind} ${seed}`
  if (!plainRuns.has(name)) plainRuns.set(name, await simulations[kind]({ seed }))
  return plainRuns.get(name)!
}

async function assertPasses(kind: Kind, seed: number): Promise<void> {
  const { failure } = await plainRun(kind, seed)
  assert.ok(failure === undefined, `${failure}\n  ${replayCommand(seed, kind)}`)
}

suite('the simulation', () => {
  // With short effort, the determinism test below stands in for these.
  for (const kind of KINDS)
    slowTest(`random runs violate no guarantee: ${kind}`, async t => {
      let missing = [...EXPECTED[kind]]
      for (const seed of new Set([...FIRST_SEEDS[kind], ...LATER_SEEDS])) {
        if (missing.length === 0) break
        // The runner takes a file for hanging unless tests keep ending.
        await t.test(`seed ${seed}`, () => assertPasses(kind, seed))
        const { failure, counts } = await plainRun(kind, seed)
        if (failure !== undefined) return
        missing = missing.filter(what => counts[what] === undefined)
        if (!FIRST_SEEDS[kind].includes(seed)) t.diagnostic(`not yet after seed ${seed}: ${missing}`)
      }
      assert.deepEqual(missing, [], 'what never happened was not tested')
    })

  for (const kind of KINDS)
    test(`the same seed gives the same run: ${kind}`, kind === 'embedded' ? {} : slow, async () => {
      const traces = new Set<string>()
      for (const seed of isSoak ? [1, 3, 4] : [1]) {
        await assertPasses(kind, seed)
        const [first, second] = [await plainRun(kind, seed), await simulations[kind]({ seed })]
        assert.equal(first.trace, second.trace, `seed ${seed}`)
        assert.deepEqual(first, second)
        traces.add(first.trace)
      }
      assert.equal(traces.size, isSoak ? 3 : 1)
    })

  for (const sabotage of sabotages)
    slowTest(`catches ${sabotage.name}`, async t => {
      const kind = sabotage.in ?? 'embedded'
      const found = await firstFailure(async seed => {
        const stepsMax =
          sabotage.stalls && !isSoak ? STALLED_FACTOR * (await plainRun(kind, seed)).steps : undefined
        return await simulations[kind]({ seed, sabotage, stepsMax })
      }, sabotage.likelySeed)
      assert.ok(found !== undefined, `${SEEDS_TO_NOTICE} seeds did not notice`)
      if (sabotage.failure !== undefined) assert.match(found.failure!, sabotage.failure)
      t.diagnostic(`seed ${found.seed}: ${found.failure?.split('\n')[0]}`)
    })

  slowTest('the command line reproduces a failing seed', async () => {
    const sabotage = sabotages[0]!
    const found = await firstFailure(seed => simulations.embedded({ seed, sabotage }))
    assert.ok(found?.failure !== undefined)
    const run = fileURLToPath(new URL('./run.ts', import.meta.url))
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
