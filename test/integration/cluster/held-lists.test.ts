/** Lists in a cluster whose journals still have the index of 2.0. Until 3.1: no journal has that index afterwards. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { namesOf } from '#cluster/connection/names.ts'
import { WRITTEN_FORMAT } from '#cluster/members/operator-settings.ts'
import { holdFormat } from '#cluster/members/written-format.ts'
import { type Client, defineMachine } from '#runtime/index.ts'
import { claim } from '#test/support/claims.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { until } from '#test/support/until.ts'

const SCORES = [false, true, -1, 0, 0.5, 1, 2, 3, true, false, 4, 5]

/** Starts the only member of a cluster that is held at format 13, with one claim for each score. */
async function heldCluster(t: TestContext) {
  const deploy = await deployments(t, { leaveMsMax: 100, formatWaitMs: 1 })
  await (await deploy('creator', [claim])).stop()
  const cluster = { connection: await connectionFor(t, deploy.url), names: namesOf() }
  const key = `$KV.${cluster.names.membersBucket}.${WRITTEN_FORMAT}`
  await cluster.connection.js.publish(key, JSON.stringify({ written: 13 }))
  await holdFormat(cluster, true, 1)
  const held = await deploy('member', [claim])
  await owningAll(held)
  assert.equal(held.format, 13)
  await Promise.all(SCORES.map((score, n) => held.actor(claim, `c${n}`).start({ customer: 'ann', score })))
  async function release(): Promise<void> {
    await holdFormat(cluster, false, 2)
    await until(() => held.format === 14 || undefined)
  }
  return { deploy, held, release }
}

async function assertPagesHaveEachClaimOnce(client: Client, count: number): Promise<void> {
  for (const orderBy of ['score', '-score'] as const) {
    const keys: string[] = []
    let cursor: string | undefined
    do {
      const page = await client.page(claim, { orderBy, limit: 3, cursor })
      keys.push(...page.rows.map(row => row.key))
      cursor = page.cursor
    } while (cursor !== undefined && keys.length <= count)
    assert.deepEqual(keys.sort(), Array.from({ length: count }, (_, n) => `c${n}`).sort())
  }
}

test('pages of mixed values skip no row after a release, although only one shard has had a commit', async t => {
  const { held, release } = await heldCluster(t)
  await release()
  await held.actor(claim, `c${SCORES.length}`).start({ customer: 'ann', score: 6 })
  await assertPagesHaveEachClaimOnce(held, SCORES.length + 1)
})

test('a held cluster pages through mixed values, and its idle shards index a list after the release', async t => {
  const { deploy, held, release } = await heldCluster(t)
  await assertPagesHaveEachClaimOnce(held, SCORES.length)

  await release()
  await held.stop()
  const reviewed = defineMachine({
    machine: claim.machine,
    version: '1',
    attributes: () => ({ reviewers: ['bob', 'eve'] }),
  })
  const released = await deploy('member', [reviewed])
  await owningAll(released)
  await until(async () => (await released.api.suggest({ type: 'claim' })).isIndexed || undefined)
  assert.equal(await released.count(reviewed, { where: { reviewers: 'eve' }, complete: true }), SCORES.length)
})
