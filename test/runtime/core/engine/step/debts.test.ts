/** Debts in a data directory: through each door, across a migration, and under retention. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { AnyEventObject } from 'xstate'
import { connect, createRuntime, defineWorkflow, NonRetryableError, step, undo } from '#runtime/index.ts'
import { DEBTORS, debtsContract } from '#test/contracts/debts.contract.ts'
import { inShort, keptLines, owingWithdrawal, refusedRefund, withdrawal } from '#test/support/debtors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

function optionsFor(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return { path, logger: keptLines(), limits: testLimits }
}

test('the debts of an embedded runtime', async t => {
  const options = optionsFor(t)
  await using runtime = await createRuntime({ ...options, ...DEBTORS })
  await using client = await connect({ actors: [withdrawal], path: options.path })
  await debtsContract(t, runtime, client, options.logger)

  await t.test('an erasure removes the keys that the audit log has named before', async () => {
    const actor = await owingWithdrawal(runtime, 'secret-key')
    await actor.terminate('stuck')
    assert.notDeepEqual(filesWith(options.path, 'secret-key'), [])
    await actor.erase()
    assert.deepEqual(filesWith(options.path, 'secret-key'), [])
  })
})

test('a migration drops a compensation unless the new run adds it again, and keeps the mailbox', async t => {
  const options = optionsFor(t)
  const first = defineWorkflow({
    type: 'booking',
    version: '1',
    types: { events: {} as AnyEventObject },
    *run({ receive }) {
      yield* undo(() => step('refund', () => {}))
      yield* receive('END')
    },
  })
  const second = defineWorkflow({
    type: 'booking',
    version: '2',
    types: { events: {} as AnyEventObject },
    previous: [first],
    migrate: () => undefined,
    *run({ key, receive }) {
      if (key === 'kept') yield* undo(() => step('refund', () => {}))
      yield* receive('NOTE')
      yield* receive('END')
    },
  })
  {
    await using runtime = await createRuntime({ ...options, actors: [first] })
    for (const key of ['kept', 'lost']) {
      await runtime.actor(first, key).start()
      await runtime.actor(first, key).send({ type: 'NOTE' })
    }
  }
  await using runtime = await createRuntime({ ...options, actors: [second] })
  assert.equal((await runtime.actor(second, 'kept').upgrade()).dropped, undefined)
  const { dropped } = await runtime.actor(second, 'lost').upgrade({ rerun: true })
  assert.deepEqual(inShort(dropped), ['undo 1'])
})

test('retention spares failed compensations until they are dismissed, and deletes the actors behind them', async t => {
  const part = defineWorkflow({ type: 'part', version: '1', run: refusedRefund })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    retainMs: 1,
    rememberIdsMs: 1,
    actors: { part },
    *run({ key, part }) {
      if (key === 'declined') throw new NonRetryableError('declined')
      if (key !== 'parent') return yield* refusedRefund()
      try {
        yield* part()
      } catch {}
    },
  })
  const options = {
    ...optionsFor(t),
    actors: [order],
    metrics: true,
    limits: { ...testLimits, retentionSweepMs: 20 },
  }
  // Their problems are first in memory, and after the restart in the tables.
  for (const isRestarted of [false, true]) {
    await using runtime = await createRuntime(options)
    const assertKept = async (count: number) => {
      await until(async () => (await runtime.count(order, { status: 'active' })) === 0 || undefined)
      await runtime.actor(order, 'declined').start()
      await until(
        async () => (await runtime.actor(order, 'declined').getSnapshot()) === undefined || undefined,
      )
      await until(async () => (await runtime.count(order)) <= count || undefined)
      const alerts = /perdure_stuck_calls{type="order",kind="compensation"} (\d+)/.exec(
        await runtime.metrics(),
      )
      assert.deepEqual([await runtime.count(order), Number(alerts?.[1])], [count, count])
    }
    const keys = [...Array.from({ length: 300 }, (_, number) => `o-${number}`), 'parent']
    if (!isRestarted) await Promise.all(keys.map(key => runtime.actor(order, key).start()))
    await assertKept(301)
    if (!isRestarted) continue
    await runtime.actor(order, 'o-1').terminate('refunded by hand')
    await runtime.actor(order, 'parent').child(part, 'part').terminate('refunded by hand')
    await assertKept(299)
  }
})
