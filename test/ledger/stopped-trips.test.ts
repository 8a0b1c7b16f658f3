import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TRIPS } from './actors/trip.ts'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold when workflows are stopped halfway', async () => {
  const happened: string[] = []
  const lacksTrip = () => TRIPS.some(trip => !happened.some(line => line.endsWith(`is stopped as ${trip}`)))
  for (let seed = 1; seed <= 20 && lacksTrip(); seed++) {
    const plan = drawPlan(seed, 'virtual')
    const added = plan.moves
      .slice(0, 4)
      .map(move => ({ ...move, row: 'stoppedTrip', turns: undefined }) as const)
    const { lines, findings } = await play({ ...plan, moves: [...added, ...plan.moves] })
    assert.deepEqual(findings, [], lines.join('\n'))
    happened.push(...lines)
  }
  assert.ok(!lacksTrip(), happened.join('\n'))
})
