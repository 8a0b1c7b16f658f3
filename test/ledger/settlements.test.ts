/** Plans of payrolls alone (settlements.ts, debts.ts), since few of the usual seeds draw one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFull, isSoak } from '#test/support/effort.ts'
import { DROPPING } from './debts.ts'
import type { HostKind } from './hosts.ts'
import { drawPlan, type Move } from './plan.ts'
import { play } from './play.ts'

const SEEDS_MAX = 300

/** Plays that many seeds, and then more until all that is expected has happened. */
async function playSeeds(
  host: HostKind,
  seeds: number,
  expected: readonly RegExp[],
  row: Move['row'] = 'payroll',
): Promise<void> {
  let missing = expected
  for (let seed = 1; seed <= seeds || missing.length > 0; seed++) {
    assert.ok(seed <= SEEDS_MAX, `no line matches ${missing}`)
    const moves = [0, 1, 2].map((index): Move => ({ row, key: 'a', step: 'a', choice: 3 * seed + index }))
    const plan = { ...drawPlan(seed, host), groups: [], moves, verifies: isFull }
    const { lines, findings } = await play(plan)
    assert.deepEqual(findings, [], [`seed ${seed}`, ...lines, ...findings].join('\n'))
    missing = missing.filter(pattern => !lines.some(line => pattern.test(line)))
  }
}

test('no transfer takes effect twice, however its call is paused, handed off and settled', () => {
  const expected = ['done', 'failed', 'sameKey', 'newKey'].map(
    as => new RegExp(`paused [^;]* as ${as}, done`),
  )
  return playSeeds('virtual', isSoak ? 50 : 5, [...expected, /elsewhere [^;]* as done, done/])
})

test('nor on a data directory, with restarts and restores', () =>
  playSeeds('directory', isSoak ? 3 : 1, [/restore: done/]))

test('an operation names the transfers in doubt that it drops', () =>
  playSeeds(
    'virtual',
    2,
    DROPPING.map(operation => new RegExp(`${operation} .* 2 in doubt`)),
    'debts',
  ))
