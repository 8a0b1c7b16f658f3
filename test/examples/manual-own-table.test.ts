/** Runs the recipe of "Keep a table of your own" embedded. test/integration/cluster has it on two members. */
import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { importPage } from '#test/support/import-page.ts'
import { assertTableStaysTrue, PAGE, type Page, Table } from '#test/support/own-table.ts'

test('the table follows a reset, a termination and an upgrade, and a sweep repairs an erasure and a restore', t =>
  assertTableStaysTrue(t))

test('the recipe also works on node:sqlite, and writes a row only a few times', async t => {
  const table = new Table(new DatabaseSync(':memory:') as never)
  await assertTableStaysTrue(t, undefined, table)
  assert.ok(table.writeCount < 100, `${table.writeCount} writes`)
})

test('a slow write that overwrites a newer row is corrected', async () => {
  const { subscription, keepTable } = await importPage<Page>(PAGE)
  await using rt = await engineFixture([subscription])
  const ann = rt.actor(subscription, 'ann')
  await ann.start(undefined)
  // Without its consumer, only `refresh` can correct the row.
  const withoutConsumer = { actor: rt.actor.bind(rt), consumerGroup: async () => ({ consume() {} }) }
  const table = new Table()
  const { refresh } = await keepTable(withoutConsumer as never, table)
  const { put } = table
  table.put = async (key, row) => {
    table.put = put
    await ann.send({ type: 'PAYMENT_FAILED' })
    await refresh(key)
    await put(key, row)
  }
  await refresh('ann')
  assert.deepEqual(table.rows.get('ann'), { state: 'pastDue', status: 'active', version: '1' })
})
