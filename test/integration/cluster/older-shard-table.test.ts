/** A bucket that has lost writes may grow to its former length before a member checks it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Kvm } from '@nats-io/kv'
import { ShardTable } from '#cluster/members/shard-table.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

async function openTable(t: TestContext, checkMs: number) {
  const fixture = await RepairFixture.open(t)
  const nc = await connectionTo(t, fixture.server.url, { maxReconnectAttempts: -1 })
  const table = new ShardTable({
    nc,
    bucket: 'shards',
    shards: 2,
    replicas: 1,
    clock: new SystemClock(),
    checkMs,
    onChange() {},
    onWarning() {},
  })
  await table.open()
  t.after(() => table.close())
  const write = (shard: number) => table.write(shard, { epoch: 1, since: 0 }, table.get(shard))
  return { fixture, nc, table, write }
}

test('a refused write corrects an entry that the servers have lost', async t => {
  const { fixture, write } = await openTable(t, NEVER_MS)
  await write(0)
  await fixture.keepServer()
  for (const shard of [0, 1]) await until(async () => (await write(shard)) || undefined)
  await fixture.restoreServer()
  for (const shard of [0, 1]) {
    await until(async () => !(await write(shard)) || undefined)
    assert.equal(await write(shard), true)
  }
})

test('an entry that a deposed leader lacks comes back', async t => {
  const { nc, table, write } = await openTable(t, 1_000)
  const kv = await new Kvm(nc).open('shards')
  const revision = await kv.put('0', JSON.stringify({ epoch: 1, since: 0 }))
  await until(() => table.get(0))
  const conflict = await kv.put('0', '', { previousSeq: 0 }).catch(error => error)
  t.mock.method(Object.getPrototypeOf(kv), 'put', () => Promise.reject(conflict), { times: 1 })
  t.mock.method(Object.getPrototypeOf(kv), 'get', async () => null, { times: 1 })
  assert.equal(await write(0), false)
  assert.equal(table.get(0), undefined)
  assert.equal((await until(() => table.get(0))).revision, revision)
})
