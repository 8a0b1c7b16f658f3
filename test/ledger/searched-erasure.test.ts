import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

/** The first move crashes. On a directory, the second deploys version 2, which adds the attribute to both versions. */
const SEARCHES = {
  virtual: [/a refusal$/, /a refusal$/],
  directory: [/a refusal$/, /person\S*-1,person\S*-2$/],
}

for (const host of ['virtual', 'directory'] as const)
  test(`mentions finds all actors for an erasure, and a complete search fails or waits for its index (${host})`, async () => {
    const { lines, findings } = await play({
      ...drawPlan(1, host),
      ...{ limits: {}, groups: [] },
      moves: [0, 1].map(choice => ({ row: 'searchedErasure', key: 'a', step: 'a', choice })),
    })
    assert.deepEqual(findings, [], lines.join('\n'))
    const erasures = lines.filter(line => line.includes('erases the dossiers'))
    for (const [index, search] of SEARCHES[host].entries()) assert.match(erasures[index]!, search)
  })
