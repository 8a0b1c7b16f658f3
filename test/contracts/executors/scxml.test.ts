/**
 * Runs each SCXML fixture under both executors side by side, encoding and decoding the state after every step. `runFixture`
 * throws where the executors differ.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { differences } from '#test/support/scxml/differences.ts'
import { enabledInXState } from '#test/support/scxml/enabled-in-xstate.ts'
import { fixtures } from '#test/support/scxml/fixtures.ts'
import { type Outcome, runFixture } from './scxml-run.ts'

const outcomes = new Map<string, Outcome>()
for (const fixture of fixtures())
  test(`SCXML ${fixture.name}: compiled and reference agree`, () => {
    outcomes.set(fixture.name, runFixture(fixture))
  })

function named(kind: Outcome['kind']): string[] {
  return [...outcomes].filter(([, outcome]) => outcome.kind === kind).map(([name]) => name)
}

test('SCXML: all 169 fixtures that XState enables pass', t => {
  const passed = named('passed').filter(name => enabledInXState.has(name))
  assert.equal(enabledInXState.size, 169)
  assert.deepEqual(
    [...enabledInXState].filter(name => !passed.includes(name)),
    [],
  )
  const convertible = outcomes.size - named('not convertible').length
  t.diagnostic(
    `${passed.length} of ${enabledInXState.size} enabled; ${named('passed').length} of ${convertible} convertible, of ${outcomes.size}`,
  )
})

test('SCXML: every other deviation of XState is listed with its reason', () => {
  assert.deepEqual(named('differs').sort(), [...differences.keys()].sort())
})
