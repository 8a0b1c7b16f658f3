/** A member's readiness while shards move to it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

/** The health is read once, and the lease must be valid just then. */
const STEADY = { leaseMs: 20_000 }

test('a member stays ready while another still runs a shard that is now assigned to it', async t => {
  const fixture = await RepairFixture.open(t)
  const leaving = await fixture.start('m1', { shards: 2 }, { ...STEADY, ...UNTIL_DRAINED })
  const staying = await fixture.start('m2', { shards: 2 }, STEADY)
  const { membership, handlerDeps } = staying
  await until(() => (leaving.owned.length === 1 && staying.owned.length === 1) || undefined)
  await until(async () => (await staying.fetch(new Request('http://localhost/readyz'))).ok || undefined)
  const whenAssigned = new Promise(resolve =>
    membership.onChange(() => {
      if (membership.wanted().own.size === 2) resolve(handlerDeps.health?.())
    }),
  )
  await leaving.drain()
  assert.deepEqual(await whenAssigned, {})
})
