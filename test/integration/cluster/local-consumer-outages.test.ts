/** Local consumers while their handlers fail, while the group gains an event type, and when an operator resets it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shardOf } from '#cluster/connection/names.ts'
import { isGroupFull, PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { Client } from '#runtime/index.ts'
import { report } from '#test/support/bank.ts'
import {
  DESKS,
  GROUP_ADDRESS,
  gate,
  groupState,
  LocalReaders,
  numbers,
  publishToAll,
} from '#test/support/local-readers.ts'
import { owningAll } from '#test/support/members.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { untilCostly, untilEqual, untilTrue } from '#test/support/until.ts'

/** No claim ends by itself, and no handler is slow enough to be reported, so whatever happens has another cause. */
const ENDLESS = { leaseMs: NEVER_MS }
/** A member whose lease is overdue aborts its handlers, which these tests would count as a repetition. */
const STEADY_MEMBER = { limits: { leaseMs: 30_000 } }
const ONE_SHARD = { ...STEADY_MEMBER, shards: 1 }

const failsForGood = () => Promise.reject(Object.assign(new Error('down'), { retryAfterMs: NEVER_MS }))

/** Publishes one story for each of so many further desks, whose keys begin with `down`. */
async function publishToDownDesks(member: ClusterMember, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += 100)
    await Promise.all(numbers(Math.min(100, to - first)).map(n => publish(member, `down-${first + n}`, 0)))
}

function untilFailing(member: ClusterMember, count: number): Promise<true> {
  return untilCostly(async () => {
    const { pending } = await groupState(member)
    return pending.filter(({ failures }) => failures).length >= count || undefined
  })
}

test('another member retries the events of a member whose handler always fails, and the claims return', async t => {
  const readers = await LocalReaders.open(t)
  const members = [await readers.member('a', STEADY_MEMBER), await readers.member('b', STEADY_MEMBER)]
  await owningAll(...members)
  // The owner of the group's shard is the first to hear that a retry is due, so it is the one that fails.
  const broken = members.find(({ owned }) => owned.includes(shardOf(GROUP_ADDRESS, 4)))!
  const options = { ...ENDLESS, retry: { initialMs: 200, maxMs: 200, attempts: 10 } }
  let isBroken = false
  for (const member of members) {
    const group = await (member as Client).consumerGroup('readers', newsroom)
    group.consume(
      ({ key, event }) => {
        if (event.type !== 'story') return
        if (isBroken && member === broken) throw new Error('403')
        readers.handled.get(key)!.push(event.n)
      },
      { local: true, ...options },
    )
  }
  const untilBothClaim = () =>
    untilCostly(async () => {
      await publishToAll(broken, { type: 'rumour' })
      const { claims = [] } = await groupState(broken)
      return claims.flatMap(({ shards }) => shards).length === 4 || undefined
    })
  await untilBothClaim()
  await untilEqual(async () => (await groupState(broken)).pending, [])
  isBroken = true
  await publishToAll(broken, 0, 1)
  await readers.assertEachOnce(2)
  isBroken = false
  await untilBothClaim()
})

test('once half of the group waits for retries, even a shard without a failing event is not claimed', async t => {
  const readers = await LocalReaders.open(t)
  const member = await readers.member('a', { ...STEADY_MEMBER, shards: 2 })
  await readers.claimAll([member], ENDLESS)
  const inFirstShard = numbers(400).filter(n => shardOf(`newsroom/down-${n}`, 2) === 0)
  const claimedShards = async () => (await groupState(member)).claims?.flatMap(({ shards }) => shards)
  readers.work = ({ key }) => key.startsWith('down') && failsForGood()
  await publish(member, `down-${inFirstShard[0]}`, 0)
  await untilEqual(claimedShards, [1])
  await Promise.all(inFirstShard.slice(1, 120).map(n => publish(member, `down-${n}`, ...numbers(5))))
  await untilEqual(claimedShards, [])
})

test('with a group full of failing events, a pause and a stop end, and no handled event is repeated', async t => {
  const readers = await LocalReaders.open(t)
  const member = await readers.member('a', ONE_SHARD)
  const [consumer] = await readers.claimAll([member], { ...ENDLESS, concurrency: 64 })
  readers.work = ({ key }) => key.startsWith('down') && failsForGood()
  await publishToAll(member, 0)
  await publishToDownDesks(member, 0, PENDING_MAX + 50)
  await untilFailing(member, PENDING_MAX)
  await publishToAll(member, 1)
  await member.pause()
  await member.resume()
  await consumer!.stop()
  assert.deepEqual((await groupState(member)).claims, [])
  await readers.assertEachOnce(1)
})

test('a claim is released although the group has become full under its attempts, which then come again', async t => {
  const readers = await LocalReaders.open(t)
  const member = await readers.member('a', ONE_SHARD)
  await readers.claimAll([member], { ...ENDLESS, concurrency: 2 * PENDING_MAX })
  const outage = gate()
  let running = 0
  // The slow handlers keep the group from hearing of the events behind them, until all fail at once.
  readers.work = ({ key }) => key.startsWith('down') && ++running && outage.opened.then(failsForGood)
  await publishToDownDesks(member, 0, PENDING_MAX + 5)
  await publishToAll(member, 0)
  await readers.assertEachOnce(1)
  await untilEqual(() => running, PENDING_MAX + 5)
  outage.open()
  await untilCostly(async () => isGroupFull(await groupState(member)) || undefined)
  await member.pause()
  assert.deepEqual((await groupState(member)).claims, [])
})

test("unreported events come again in each actor's order when the group gains an event type", async t => {
  const readers = await LocalReaders.open(t)
  const member = await readers.member('a', ONE_SHARD)
  await owningAll(member)
  const got: string[] = []
  const consume = async (...events: ('story' | 'rumour')[]) =>
    (await (member as Client).consumerGroup('readers', newsroom, { events })).consume(
      ({ key, event }) => key === 'a' && got.push(event.type === 'story' ? `${event.n}` : 'rumour'),
      { local: true, ...ENDLESS },
    )
  await consume('story')
  await untilCostly(async () => {
    await publish(member, 'early', 0)
    return (await groupState(member)).claims?.[0]
  })
  await publish(member, 'a', 1, { type: 'rumour' }, 2)
  await untilEqual(() => got, ['1', '2'])
  await consume('story', 'rumour')
  await untilEqual(() => got, ['1', '2', '1', 'rumour', '2'])
})

test('a reset rewinds local consumers, but not to before a restore that has moved the events', async t => {
  const readers = await LocalReaders.open(t)
  const { fixture, url } = readers
  const members = [
    await readers.member('a', STEADY_MEMBER),
    await readers.member('b', STEADY_MEMBER),
  ] as const
  const consumers = await readers.claimAll(members, ENDLESS)
  const { seq: toSeq } = (await members[0].api.get({ address: GROUP_ADDRESS }))!
  const reset = { address: GROUP_ADDRESS, toSeq, reason: 'again' }
  await publishToAll(members[0], 0, 1)
  await readers.assertEachOnce(2)
  for (const stories of readers.handled.values()) stories.length = 0
  await members[0].api.reset(reset)
  await publishToAll(members[0], 2)
  // A consumer that has yet to hear of the reset may handle the last story once before the repetition.
  const isRepeated = (key: string) => readers.handled.get(key)!.slice(-3).join() === '0,1,2'
  await untilTrue('the stories are repeated in order', () => DESKS.every(isRepeated))

  await Promise.all(consumers.map(consumer => consumer.stop()))
  await report('backup', fixture.path('backup'), '--nats', url)
  await fixture.stopAll()
  await restoreAndResume(fixture.path('backup'), '--nats', url, '--cluster-name', 'second')
  const second = await readers.member('second', { ...STEADY_MEMBER, name: 'second' })
  await assert.rejects(second.api.reset(reset), { code: 'NotHandled', message: /restored or moved since/ })
})
