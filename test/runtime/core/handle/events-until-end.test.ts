import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.js'
import { defineWorkflow } from '#runtime/index.js'
import { ALL, eventsUntilEndContract, importing, pagesIn } from '#test/contracts/events-until-end.contract.js'
import { engineFixture } from '#test/support/engine-fixture.js'

const PAST_RETENTION_MS = 3_600_000 + 2 * limits.retentionSweepMs

test("events with until: 'done' of an embedded runtime", t => eventsUntilEndContract(t))

test('a reader that is busy until retention has deleted the run still gets its last events', async () => {
  await using rt = await engineFixture([importing])
  const run = rt.actor(importing, 'i-1')
  await run.start()
  const pages = await pagesIn(run.events(ALL), async () => {
    await run.send({ type: 'END' })
    await rt.advance(PAST_RETENTION_MS)
    assert.equal(await run.getSnapshot(), undefined)
  })
  assert.deepEqual(pages, [1, 2, 3])
})

test('a reader whose last page was deleted gets an error instead of an early end', async () => {
  await using rt = await engineFixture([importing], { pageRowsMax: 1 })
  const run = rt.actor(importing, 'i-1')
  await run.start()
  await run.send({ type: 'END' })
  await assert.rejects(
    pagesIn(run.events(ALL), () => rt.advance(PAST_RETENTION_MS)),
    { code: 'NotFound', message: /deleted by retention/ },
  )
})

test('the signal ends the stream of a run that goes on', async () => {
  await using rt = await engineFixture([importing])
  const run = rt.actor(importing, 'i-1')
  await run.start()
  const leaving = new AbortController()
  assert.deepEqual(
    await pagesIn(run.events({ ...ALL, signal: leaving.signal }), async () => leaving.abort()),
    [1],
  )
})

test('the stream of a child ends with the child', async () => {
  const parent = defineWorkflow({
    type: 'parent',
    version: '1',
    events: { NEVER: z.object({}) },
    actors: { importing },
    *run({ importing, receive }) {
      yield* importing()
      yield* receive('NEVER')
    },
  })
  await using rt = await engineFixture([parent])
  await rt.actor(parent, 'p-1').start()
  const child = rt.actor(parent, 'p-1').child(importing, 'importing')
  assert.deepEqual(await pagesIn(child.events(ALL), () => child.send({ type: 'END' })), [1, 2, 3])
})
