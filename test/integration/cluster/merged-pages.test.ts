/** Pages that a client merges from those of all shards. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { rowPositionOf } from '#actors/model/list.ts'
import { clusterApi } from '#runtime/api/nats/cluster-api.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { person } from '#test/support/note-taker.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { testLimits } from '#test/support/timeouts.ts'

const KEYS = [...'abcdefghi']

test("a page has no gaps although the members' pageRowsMax is lower than the client's", async t => {
  const cluster = await OperatedCluster.open(t, [person])
  const member = await cluster.member('a', { shards: 2 }, { pageRowsMax: 2 })
  for (const key of KEYS) {
    const actor = member.actor(person, key)
    await actor.send({ type: 'NOTE', text: key })
    await makeDeadLetter(member, `person/${key}`, { type: 'FAIL', text: 'broken' }, cluster.server.url)
  }
  const { client } = await cluster.accessTo(cluster.server.url, testLimits)
  const api = clusterApi(client, { limits: limitsWith(testLimits), mintId: mintCommandId })
  const keysBy = async (orderBy?: string) =>
    (await api.list({ type: 'person', orderBy, limit: 7 })).map(({ key }) => key).join('')
  assert.equal(await keysBy(), 'abcdefg')
  assert.equal(await keysBy('-text'), 'ihgfedc')

  const addresses = KEYS.map(key => `person/${key}`)
  const letters = await api.deadLetters({})
  assert.deepEqual(letters.map(({ address }) => address).sort(), addresses)
  const [problem] = (await api.problems({})).problems
  assert.ok(problem)
  const members = await api.problemMembers({ id: problem.id })
  assert.deepEqual(
    members.map(({ address }) => address),
    addresses,
  )

  for (const key of KEYS) await member.actor(person, key).erase()
  const ids = (await api.audit({})).map(({ id }) => id)
  assert.deepEqual([ids.length, new Set(ids).size], [KEYS.length, KEYS.length])
})

test('pages follow each other in every order although one shard has most actors', async t => {
  const cluster = await OperatedCluster.open(t, [person])
  const member = await cluster.member('a', { shards: 4 })
  const { client } = await cluster.accessTo(cluster.server.url, testLimits)
  const api = clusterApi(client, { limits: limitsWith(testLimits), mintId: mintCommandId })
  const keys = Array.from({ length: 300 }, (_, n) => `k${n}`).filter(
    (key, n) => client.shardOf(`person/${key}`) === 0 || n % 29 === 0,
  )
  await Promise.all(keys.map((key, n) => member.actor(person, key).send({ type: 'NOTE', text: `${n % 7}` })))
  for (const ordering of [{}, { orderBy: '-text' }, { order: 'newest' }, { order: 'longest' }] as const) {
    const query = { type: 'person', ...ordering }
    const all = await api.list(query)
    assert.equal(all.length, keys.length)
    for (let from = 0; from < all.length; from += 40) {
      const after = from === 0 ? undefined : rowPositionOf(all[from - 1]!, query)
      assert.deepEqual(await api.list({ ...query, after, limit: 40 }), all.slice(from, from + 40))
    }
  }
})
