/** The runs on which changed code is tried. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SampledRun, sampleOf } from '#runtime/core/engine/verify/run-sample.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { person } from '#test/support/note-taker.ts'

const ACTORS = { type: 'person', version: '1', status: 'active', count: 20 } as const

async function sampleWith(pageRowsMax: number, size: number): Promise<SampledRun[]> {
  await using rt = await engineFixture([person], { pageRowsMax })
  for (let at = 0; at < ACTORS.count; at++) {
    await rt.actor(person, `p-${at}`).start(undefined)
    await rt.advance(1_000)
  }
  const { api, clock } = rt.engine.service
  const runs: SampledRun[] = []
  for await (const run of sampleOf(api, ACTORS, size, clock)) runs.push(run)
  return runs
}

for (const size of [16, 30])
  test(`a sample of ${size} does not depend on the owner's pageRowsMax`, async () => {
    assert.deepEqual(await sampleWith(3, size), await sampleWith(1_000, size))
  })

test('the runs from the periods stand for all runs, and are on average neither older nor newer', async () => {
  // The other runs of the sample are those at the waiting points, each of which stands only for itself.
  const runs = (await sampleWith(1_000, 8)).filter(({ weight }) => weight > 1)
  const sum = (values: number[]) => values.reduce((total, value) => total + value, 0)
  assert.equal(sum(runs.map(({ weight }) => weight)), ACTORS.count)
  const meanNumber =
    sum(runs.map(({ address, weight }) => Number(address.split('-')[1]) * weight)) / ACTORS.count
  assert.equal(meanNumber, (ACTORS.count - 1) / 2)
})
