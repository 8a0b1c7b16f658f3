import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Committed, countCommitted } from '#test/support/committed.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { limitsFor, parent } from '#test/support/parent-machine.ts'

/** The amounts committed when one event starts `children` children and another stops them. */
async function written(children: number): Promise<readonly Committed[]> {
  await using rt = await engineFixture([parent], limitsFor(children))
  const committed = countCommitted(rt.engine.shard.journal)
  const handle = rt.actor(parent, 'one')
  const steps: Committed[] = []
  for (const type of ['START_ALL', 'STOP_ALL'] as const) {
    const before = { ...committed }
    await handle.send({ type, count: children })
    await rt.advance(0)
    steps.push({
      commits: committed.commits - before.commits,
      records: committed.records - before.records,
      bytes: committed.bytes - before.bytes,
    })
  }
  return steps
}

test('the writes for starting and stopping many children grow linearly with their number', async () => {
  const [few, many] = [await written(500), await written(2_000)]
  for (const [index, { records, bytes }] of many.entries()) {
    const one = few[index]!
    const what = `step ${index}: ${JSON.stringify(one)}, then ${JSON.stringify(many[index])}`
    assert.ok(records <= 4 * one.records, what)
    assert.ok(bytes <= 6 * one.bytes, what)
  }
})
