/** A short life of a cluster. run.ts plays longer ones from seeds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playLife } from './life.ts'
import { type Plan, planOf } from './plan.ts'

test('no history or event is lost if the log is to be purged while two of three members are away', async () => {
  const absences = ['a', 'b'].map(
    member => ({ member, signal: 'SIGKILL', losesDisk: member === 'a' }) as const,
  )
  const plan: Plan = {
    members: ['a', 'b', 'c'],
    waitsForRestarts: false,
    steps: [{ kind: 'outage', absences, troubles: ['purge', 'erasure'] }],
  }
  assert.deepEqual(await playLife(plan), [])
})

test('a generated life keeps every history and event', async () => {
  assert.deepEqual(await playLife(planOf(1, 2)), [])
})
