/** `retainMs` and the events that a failed actor keeps for a retry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { defineWorkflow } from '#runtime/index.ts'
import { engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'

const failing = defineWorkflow({
  type: 'failing',
  version: '1',
  retainMs: '1h',
  events: { GO: z.object({}) },
  *run({ receive }) {
    yield* receive('GO')
    throw new Error('declined')
  },
})

test('the deletion of a failed actor is logged if it has kept events', async () => {
  const logger = listeningLogger()
  await using rt = await engineFixture([failing], { retentionSweepMs: 600_000 }, logger)
  for (const key of ['empty', 'kept', 'stored']) {
    await rt.actor(failing, key).start()
    await assert.rejects(rt.actor(failing, key).ask({ type: 'GO' }, { until: () => false }), /declined/)
  }
  await rt.actor(failing, 'stored').send({ type: 'GO' })
  await rt.compact()
  for (const _ of [1, 2]) await rt.actor(failing, 'kept').send({ type: 'GO' })
  await rt.advance('2h')
  assert.equal(await rt.count(failing), 0)
  const warned = logger.logged.flatMap(
    line => /deletes the failed actor (\S+ with \d+)/.exec(line)?.[1] ?? [],
  )
  assert.deepEqual(warned.sort(), ['failing/kept with 2', 'failing/stored with 1'])
})
