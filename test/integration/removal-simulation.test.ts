/** Some seeds of the simulation of retention, pruning, erasure and compaction. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EXPECTED } from '#test/simulation/checks/coverage.ts'
import { simulateRemoval } from '#test/simulation/removal.ts'
import { replayCommand } from '#test/simulation/seeds.ts'

test('removal with crashes loses no live data and leaves no removed data', async () => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= 6; seed++) {
    const { failure, counts } = await simulateRemoval({ seed })
    assert.equal(failure, undefined, `${failure}\n  ${replayCommand(seed, 'removal')}`)
    for (const what of Object.keys(counts)) seen.add(what)
  }
  for (const what of EXPECTED.removal) assert.ok(seen.has(what), `never happened: ${what}`)
})
