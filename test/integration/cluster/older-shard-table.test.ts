/** A bucket that has lost writes may grow to its former length before a member checks it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShardTable } from '#cluster/members/shard-table.js'
import { SystemClock } from '#runtime/core/util/system-clock.js'
import { connectionTo } from '#test/support/nats/nats-fixture.js'
import { RepairFixture } from '#test/support/repair-fixture.js'
import { NEVER_MS } from '#test/support/timeouts.js'
import { until } from '#test/support/until.js'

test('a refused write corrects an entry that the servers have lost', async t => {
  const fixture = await RepairFixture.open(t)
  const table = new ShardTable({
    nc: await connectionTo(t, fixture.server.url, { maxReconnectAttempts: -1 }),
    bucket: 'shards',
    shards: 2,
    replicas: 1,
    clock: new SystemClock(),
    checkMs: NEVER_MS,
    onChange() {},
    onWarning() {},
  })
  await table.open()
  t.after(() => table.close())
  const write = (shard: number) => table.write(shard, { epoch: 1, since: 0 }, table.get(shard))
  await write(0)
  await fixture.keepServer()
  for (const shard of [0, 1]) await until(async () => (await write(shard)) || undefined)
  await fixture.restoreServer()
  for (const shard of [0, 1]) {
    await until(async () => !(await write(shard)) || undefined)
    assert.equal(await write(shard), true)
  }
})
