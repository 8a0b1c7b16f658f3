import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { auditKeyOf } from '#actors/model/audit.ts'
import { connect } from '#journal/files/database.ts'
import { AuditTable } from '#journal/sqlite/tables/audit-table.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

const DAY_MS = 86_400_000

test('the audit log is read from memtables and rows alike, by an index, and expires', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const open = () => openForTest(path, { limits: { auditRetainMs: 10 * DAY_MS } })
  let journal = open()
  const maker = new CommitMaker()
  const record = (day: number, address: string, operation = 'retry') => {
    const at = T0 + day * DAY_MS
    const named = operation === 'erase' ? {} : { address, reason: `day ${day}` }
    const audit = [
      {
        at,
        operation,
        via: 'cli',
        caller: 'ann',
        actor: auditKeyOf(address),
        type: 'order',
        ...named,
      } as const,
    ]
    return journal.append({ ...maker.make([]), at, audit })
  }
  const reasons = (filter = {}) =>
    journal.audit({ since: 0, limit: 9, ...filter }).map(one => one.reason ?? one.operation)
  await record(0, 'order/1')
  await record(5, 'order/2')
  journal.materialize()
  await record(6, 'order/2/child')
  assert.deepEqual(reasons({ actor: auditKeyOf('order/2') }), ['day 6', 'day 5'])
  await record(7, 'order/2', 'erase')
  await record(8, 'order/2')
  const expected = ['day 8', 'erase', 'retry', 'retry', 'day 0']
  assert.deepEqual(reasons(), expected)
  journal.close()
  journal = open()
  assert.deepEqual(reasons({ caller: 'ann' }), expected)
  await record(11, 'order/3')
  journal.materialize()
  assert.deepEqual(reasons(), ['day 11', ...expected.slice(0, -1)])
  journal.close()

  const db = connect(join(path, 'journal.db'), { readOnly: true, durability: 'normal', bytesMax: undefined })
  const plans: string[] = []
  const all = (sql: string, ...values: unknown[]) => {
    const steps = db.all<{ detail: string }>(`EXPLAIN QUERY PLAN ${sql}`, ...values)
    plans.push(steps.map(({ detail }) => detail).join())
    return []
  }
  const table = new AuditTable({ all } as never)
  for (const filter of [{}, { type: 'a' }, { caller: 'a', type: 'a' }, { actor: 'a', caller: 'a' }])
    table.page({ since: 0, limit: 9, ...filter }, [])
  db.close()
  assert.deepEqual(
    plans.map(plan => /^SEARCH audit USING (.*) \([^)]*id>\? AND id<\?\)$/.exec(plan)?.[1] ?? plan),
    ['PRIMARY KEY', 'INDEX audit_by_type', 'INDEX audit_by_caller', 'INDEX audit_by_actor'],
  )
})
