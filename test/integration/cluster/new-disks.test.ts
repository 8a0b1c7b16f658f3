/** Without `checkpointHistory`, all members stop in order and start again with empty directories. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 2
const KEYS = [0, 1].map(shard => [...'abcdefgh'].find(key => shardOf(`newsroom/${key}`, SHARDS) === shard)!)
const RUMOURS = Array.from({ length: 200 }, () => ({ type: 'rumour' as const }))
const groupOf = (member: ClusterMember, name: string) =>
  member.consumerGroup(name, newsroom, { events: ['story'], from: 'now' })

/** Reads up to that story of each actor. Returns their stories, the offsets in the idempotency keys, and whether any were missed. */
async function read(member: ClusterMember, name: string, last: number) {
  const group = await groupOf(member, name)
  const stories = KEYS.map((): number[] => [])
  const offsets = new Map<string, string>()
  await using _ = group.consume(
    ({ key, event, idempotencyKey }) => {
      const { n } = event as { n: number }
      stories[KEYS.indexOf(key)]?.push(n)
      offsets.set(key + n, idempotencyKey.split(':').slice(2).join())
    },
    { leaseMs: TIMEOUT_MS },
  )
  await until(() => stories.every(numbers => numbers.includes(last)) || undefined)
  return { stories, offsets, hasMissed: (await group.status()).missed !== undefined }
}

test('groups get their unread events from the stream, and are told only of those that have expired', async t => {
  const fixture = await RepairFixture.open(t, [newsroom])
  fixture.settings = { checkpointHistory: false }
  const connection = await connectionFor(t, fixture.server.url)
  const before = await fixture.start(
    'before',
    { shards: SHARDS },
    { checkpointCheckMs: 200, checkpointEntriesMin: 2, checkpointEntriesPerActor: 1, ...UNTIL_DRAINED },
  )
  for (const name of ['prompt', 'behind', 'too-late']) await groupOf(before, name)
  for (const n of [0, 2, 4]) {
    if (n === 4) await groupOf(before, 'recent')
    for (const key of KEYS) await publish(before, key, n, ...RUMOURS, n + 1)
  }
  const prompt = await read(before, 'prompt', 5)
  const floors = new LogFloors(connection, { names: namesOf() })
  for (const [shard, key] of KEYS.entries()) {
    const journal = before.shard(shard)!.journal!
    // A checkpoint includes the entries that are not materialized.
    journal.materialize()
    await until(() => journal.backlog().segments === 0 || undefined)
    const { position } = journal
    await until(async () => {
      await publish(before, key)
      return ((await floors.get(shard))?.position ?? 0) > position || undefined
    })
  }
  await fixture.stop('before')
  const warning = fixture.warnings.find(({ message }) => /only current copy of these histories/.test(message))
  assert.deepEqual(new Set(warning?.facts.shards as number[]), new Set([0, 1]))

  const after = await fixture.start('after', { shards: SHARDS }, { historyAwayMsMax: 1 })
  assert.deepEqual(await read(after, 'behind', 5), prompt)
  for (const key of KEYS) await publish(after, key, 6)
  await connection.slow.jsm.streams.purge('PERDURE_EVENTS', { seq: 2 * (RUMOURS.length + 2) + 2 })
  const [recent, tooLate] = [await read(after, 'recent', 6), await read(after, 'too-late', 6)]
  assert.deepEqual([recent.stories.map(String), recent.hasMissed], [['4,5,6', '4,5,6'], false])
  assert.deepEqual([tooLate.stories.map(String), tooLate.hasMissed], [['3,4,5,6', '2,3,4,5,6'], true])
})

test('the last member does not warn while the log has the whole history', async t => {
  const fixture = await RepairFixture.open(t)
  await fixture.live('m1')
  assert.deepEqual(
    fixture.warnings.filter(({ message }) => /cop(y|ies)|no other member/.test(message)),
    [],
  )
})
