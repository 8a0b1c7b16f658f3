import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { Random } from '#test/simulation/random.ts'
import { fewRuns, isSoak } from '#test/support/effort.ts'
import { CANCEL, compareSeed, nextInput } from './workflow-model/compare.ts'
import { bindingsOf, EngineSystem } from './workflow-model/engine-system.ts'
import { met } from './workflow-model/interpreter.ts'
import { charges } from './workflow-model/money.ts'
import { generateProgram } from './workflow-model/programs.ts'

/** These are known to meet the rare cases by the rules of format 12, some of which today's rules no longer have. */
const FORMAT_12_SEEDS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 12, 13, 19, 23, 27, 44, 60, 67]
/** These come next, since they are known to meet the other rare cases. Outside the soak usually no other runs. */
const FIRST_SEEDS = [3, 17, 21, 29, 32, 40, 65, 73, 120]
const ALL_SEEDS = [...new Set([...FIRST_SEEDS, ...Array.from({ length: 500 }, (_, at) => at + 1)])]
const PART_SEEDS = 9

test('generated workflows agree with the reference interpreter, with a crash and a cancellation at every point, and with changed code', async t => {
  const tally = { runs: 0, again: 0, input: 0, bug: 0, restart: 0 }
  // It goes on until it has met the rare cases too.
  const lacksCase = () => Object.values({ ...tally, ...met, ...charges }).includes(0)
  await t.test('by the rules of format 12, which stored runs replay with', () => {
    for (const seed of FORMAT_12_SEEDS) compareSeed(seed, tally, 'format 12')
  })
  // In parts, since the runner takes a test that reports nothing for many minutes as hanging.
  for (let from = 0; from < (isSoak || lacksCase() ? ALL_SEEDS : FIRST_SEEDS).length; from += PART_SEEDS) {
    const seeds = ALL_SEEDS.slice(from, from + PART_SEEDS)
    await t.test(`seeds ${seeds.join(', ')}`, () => {
      for (const seed of seeds) compareSeed(seed, tally)
    })
    await setImmediate()
  }
  assert.ok(!Object.values(tally).includes(0), `no run has met a mistake: ${JSON.stringify(tally)}`)
  assert.ok(!Object.values(met).includes(0), `no run has met an ending: ${JSON.stringify(met)}`)
  assert.ok(!Object.values(charges).includes(0), `no charge has had an ending: ${JSON.stringify(charges)}`)
})

test('a workflow that began by the rules of format 4 continues the same with and without crashes', () => {
  for (let seed = 1; seed <= fewRuns(450); seed++) {
    const program = generateProgram(new Random(seed), false)
    const bindings = bindingsOf(program)
    const random = new Random(seed, 'inputs')
    const systems = [false, true].map(crashes => new EngineSystem(program, bindings, () => crashes, 4))
    const cancelAt = random.between(0, 8)
    const upgradeAt = cancelAt + random.between(0, 3)
    for (let number = 0; number < 20; number++) {
      const [warm, cold] = systems.map(system => ({ log: system.takeLog(), states: system.states() }))
      assert.deepEqual(cold, warm, `seed ${seed}, input ${number}`)
      const actors = systems[0]!.actors()
      if (actors.length === 0) break
      const input = number === cancelAt ? CANCEL : nextInput(actors, random, number)
      for (const system of systems) {
        if (number === upgradeAt) system.format = 5
        if (number === upgradeAt + (seed % 3)) system.format = PAST_FORMAT_OF.inputHashes
        input.give(system)
      }
    }
  }
})
