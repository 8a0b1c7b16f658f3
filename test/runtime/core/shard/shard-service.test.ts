import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
const ENTRIES = 200
const READERS = 20

test('many readers of a long history yield to the event loop between slices', async () => {
  await using rt = await engineFixture([counter], { snapshotEvery: 10_000 })
  const long = rt.actor(counter, 'long')
  await Promise.all(Array.from({ length: ENTRIES }, () => long.send({ type: 'ADD', n: 1 })))
  const { service } = rt.engine
  const last = (await long.getSnapshot())!.seq

  let folded = 0
  const readers = Array.from({ length: READERS }, async () => {
    for await (const { seq } of service.states('counter/long', 0)) {
      folded++
      if (seq === last) return
    }
    assert.fail('it ended before the last state')
  })
  // More turns of the event loop than a command needs.
  const rounds = 10
  for (let round = 0; round < rounds; round++) await new Promise(resolve => setImmediate(resolve))
  const { readShareEntriesMax } = service.limits
  // Each reader reads its first slice immediately.
  assert.ok(folded <= (READERS + rounds + 1) * readShareEntriesMax, `${folded} entries in ${rounds} rounds`)
  assert.ok(folded < READERS * last)
  await Promise.all(readers)
  assert.equal(folded, READERS * last)
  assert.equal((await service.getState('counter/long', 150))?.seq, 150)
})
