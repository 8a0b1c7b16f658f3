/** Activities that are running while their shard moves from one live member to another. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Kvm } from '@nats-io/kv'
import type { Limits } from '#actors/limits/limits.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import type { ShardRecord } from '#cluster/members/shard-table.ts'
import { connect } from '#runtime/index.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { isSoak } from '#test/support/effort.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { type PressRun, pressOf, runsIn } from '#test/support/press.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const PROGRAM = new URL('../../support/press-member.ts', import.meta.url)
const SHARDS = isSoak ? 8 : 4
const KEYS = Array.from({ length: 2 * SHARDS }, (_, n) => `p-${n}`)
const NAME = 'presses'
/** A stopping member waits for activities that end only when the test says so. */
const PATIENT_STOP = { stopMsMax: TIMEOUT_MS }

const ownersAmong = (...ids: string[]) =>
  assign(
    ids.map(id => ({ id })),
    SHARDS,
  ).map(shardAssignment => shardAssignment.owner)

/** The keys whose shards move from `a` to `b` when `b` joins. */
const MOVED = KEYS.filter(key => ownersAmong('a', 'b')[shardOf(`press/${key}`, SHARDS)] === 'b')

async function pressFixture(t: TestContext, limits: Partial<Limits> = {}) {
  const members = new ChildMembers(t, PROGRAM)
  const { directory } = members
  const { url } = await serverFor(t)
  const start = (member: string) =>
    members.start(member, {
      directory,
      limits,
      cluster: { servers: url, name: NAME, shards: SHARDS, member },
    })
  await start('a')
  const kv = await new Kvm(await connectionTo(t, url)).open(`${NAME}_shards`)
  const settled = (...ids: string[]) =>
    until(async () => {
      const records = await Promise.all(ownersAmong(...ids).map((_, shard) => kv.get(String(shard))))
      return (
        ownersAmong(...ids).every((id, shard) => records[shard]?.json<ShardRecord>().owner === id) ||
        undefined
      )
    })
  await settled('a')
  const press = pressOf(directory, 'client')
  const client = await connect({ actors: [press], servers: url, name: NAME, limits: testLimits })
  t.after(() => client[Symbol.asyncDispose]())
  for (const key of KEYS) await client.actor(press, key).start({ key })
  await until(() => runsIn(directory).length === 2 * KEYS.length || undefined)
  await start('b')
  await settled('a', 'b')
  return {
    directory,
    end: (member: string, signal: NodeJS.Signals) => members.end(member, signal),
    settled,
    finish: () => writeFileSync(join(directory, 'done'), ''),
    over: (key: string) =>
      until(async () => {
        const snapshot = await client.actor(press, key).getSnapshot()
        return snapshot?.status === 'done' ? snapshot.context : undefined
      }),
    history: async (key: string) => {
      const orders: string[] = []
      for await (const { command } of client.actor(press, key).history())
        if (command.kind === 'operator') orders.push(command.order.type)
      return orders
    },
  }
}

const runsOf = (runs: readonly PressRun[], key: string, work: string): string[] =>
  runs.filter(one => one.key === key && one.work === work).map(({ member }) => member)

test('activities of a moved shard finish on the old owner, run once, and record their results', async t => {
  assert.ok(MOVED.length > 2 && MOVED.length < KEYS.length, `${MOVED}`)
  const fixture = await pressFixture(t, PATIENT_STOP)
  fixture.finish()
  for (const key of KEYS) {
    const { once, plain } = await fixture.over(key)
    assert.deepEqual({ once, plain }, { once: 'a', plain: 'a' }, key)
    assert.deepEqual(runsOf(runsIn(fixture.directory), key, 'once'), ['a'], key)
    assert.deepEqual(runsOf(runsIn(fixture.directory), key, 'plain'), ['a'], key)
  }
  assert.ok((await fixture.history(MOVED[0]!)).includes('away'))
})

test('a member that hands over its shards and leaves finishes its activities first', async t => {
  const fixture = await pressFixture(t, PATIENT_STOP)
  const leaving = fixture.end('a', 'SIGTERM')
  await fixture.settled('b')
  fixture.finish()
  await leaving
  for (const key of KEYS) {
    const { once, plain } = await fixture.over(key)
    assert.deepEqual({ once, plain }, { once: 'a', plain: 'a' }, key)
  }
  assert.ok(runsIn(fixture.directory).every(({ member }) => member === 'a'))
})

test('activities cut off by a stop run again as the same attempt, unless they are `once`', async t => {
  const fixture = await pressFixture(t)
  await fixture.end('a', 'SIGTERM')
  const plain = () => runsIn(fixture.directory).filter(({ work }) => work === 'plain')
  await until(() => plain().length === 2 * KEYS.length || undefined)
  fixture.finish()
  for (const key of KEYS)
    assert.deepEqual(await fixture.over(key).then(({ once, plain }) => ({ once, plain })), {
      once: 'OutcomeUnknown',
      plain: 'b',
    })
  assert.deepEqual(new Set(plain().map(({ attempt }) => attempt)), new Set([1]))
})

test('the old owner is killed: `once` activities end as OutcomeUnknown, the others run again', async t => {
  const fixture = await pressFixture(t)
  await fixture.end('a', 'SIGKILL')
  await until(
    () => KEYS.every(key => runsOf(runsIn(fixture.directory), key, 'plain').includes('b')) || undefined,
  )
  fixture.finish()
  for (const key of KEYS) {
    const { once, plain } = await fixture.over(key)
    assert.deepEqual({ once, plain }, { once: 'OutcomeUnknown', plain: 'b' }, key)
    assert.deepEqual(runsOf(runsIn(fixture.directory), key, 'once'), ['a'], key)
    assert.deepEqual(runsOf(runsIn(fixture.directory), key, 'plain'), ['a', 'b'], key)
  }
})
