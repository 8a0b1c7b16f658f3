/** A member claims shards and cannot run them, or gives them up at once. The next owner still knows whether the previous owner died or stopped. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setup } from 'xstate'
import { z } from 'zod'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { StreamInbox } from '#cluster/index.ts'
import { StreamSession } from '#cluster/streams/stream-session.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connect, defineMachine } from '#runtime/index.ts'
import { joinMember, owningAll } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { inspectionLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 2

const lamp = defineMachine({
  machine: setup({}).createMachine({ id: 'lamp', initial: 'off', states: { off: {} } }),
  version: '1',
})

for (const how of ['killed', 'stopped'] as const)
  test(`a takeover that fails after its claim preserves that the owner was ${how}`, async t => {
    const server = await serverFor(t)
    const path = await mkdtemp(join(tmpdir(), 'perdure-failed-'))
    t.after(() => rm(path, { recursive: true, force: true, maxRetries: 20 }))
    const cluster = { servers: server.url, name: 'failed', shards: SHARDS, member: 'm' }
    const failures = new Map<unknown, string>()
    const warn = ({ shard, error }: { shard?: number; error?: ErrorValue }) =>
      shard === undefined || error === undefined || failures.set(shard, error.message)
    const logger = { warn, error: warn } as unknown as HostLogger
    const start = (directory = 'first') =>
      joinMember({
        actors: [lamp],
        path: join(path, directory),
        cluster,
        control: false,
        limits: inspectionLimits,
        logger,
      })
    const owning = (member: ClusterMember) => until(() => member.owned.length === SHARDS || undefined)

    const first = await start()
    await owning(first)
    await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(key => first.actor(lamp, key).start(undefined)))
    if (how === 'killed') await first.membership.abandon()
    await first.stop()
    failures.clear()

    // A takeover awaits the start of its inboxes after its claim.
    const inboxes = t.mock.method(StreamInbox.prototype, 'start', () => Promise.reject(new Error('no inbox')))
    // After a kill it waits for as long as its own lease before it uses the same id.
    const second = await start('second')
    await until(() => failures.size === SHARDS || undefined)
    for (const message of failures.values()) assert.match(message, /no inbox/)
    await second.stop()
    inboxes.mock.restore()

    await using third = await start()
    await owning(third)
    const { takenFromDead, takenInOrder } = third.counts
    assert.deepEqual(
      { takenFromDead, takenInOrder },
      how === 'killed'
        ? { takenFromDead: SHARDS, takenInOrder: 0 }
        : { takenFromDead: 0, takenInOrder: SHARDS },
    )
  })

test('a member whose takeover has failed goes on as the standby of the next owner', async t => {
  const cluster = { servers: (await serverFor(t)).url, shards: 1 }
  const start = (member: string) => runningMember(t, [lamp], { ...cluster, member })
  const members = [await start('a'), await start('b')]
  await owningAll(...members)
  const owner = members.find(member => member.owned.length === 1)!
  const standby = members.find(member => member !== owner)!

  // As while the stream of commands has no leader.
  const { open } = StreamSession
  let failures = 0
  const outage = t.mock.method(StreamSession, 'open', async (...args: Parameters<typeof open>) => {
    if (args[0].stream !== 'PERDURE_COMMANDS') return open(...args)
    failures++
    throw new Error('timeout')
  })
  await owner.membership.leave(0)
  await owner.stop()
  await until(() => failures > 0 || undefined)
  const starting = start(owner.membership.id)
  await until(() => standby.membership.wanted().standby.has(0) || undefined)
  outage.mock.restore()

  const next = await starting
  await owningAll(next, standby)
  await next.actor(lamp, 'a').start(undefined)
  await until(() => standby.shard(0)?.journal?.read('lamp/a'))
})

test('a crash is passed from owner to owner until one has read the commands that may have caused it', async t => {
  const cluster = { servers: (await serverFor(t)).url, shards: 1 }
  const bell = (check: () => Promise<boolean>) =>
    defineMachine({
      machine: setup({}).createMachine({ id: 'bell', on: { RING: { actions: [] } } }),
      version: '1',
      create: () => undefined,
      schemas: { events: { RING: z.object({}).refine(check) } },
    })
  const accepting = bell(async () => true)
  const owner = async (member: string, actor = accepting) => {
    const started = await runningMember(t, [actor], { ...cluster, member })
    await until(() => started.owned.length === 1 || undefined)
    return started
  }
  const first = await owner('first')
  await using client = await connect({
    servers: cluster.servers,
    actors: [accepting],
    limits: inspectionLimits,
  })
  // This spares the wait for its lease, and leaves the shard as after a crash.
  await first.membership.leave(0)
  await first.stop()
  const sent = client.actor(accepting, 'b').send({ type: 'RING' })

  // A command stays unread while it is being validated.
  const stalledCheck = t.mock.fn(() => new Promise<boolean>(() => {}))
  const second = await owner('second', bell(stalledCheck))
  await until(() => stalledCheck.mock.callCount() > 0 || undefined)
  await second.stop()
  assert.deepEqual(second.membership.left(0), { wasKilled: true, isInOrder: true })

  const third = await owner('third')
  await sent
  assert.equal(third.counts.takenFromDead, 0)
  await until(() => !third.shard(0)!.hasUnreadSuspects || undefined)
  await third.stop()
  assert.deepEqual(third.membership.left(0), { wasKilled: false, isInOrder: true })
})
