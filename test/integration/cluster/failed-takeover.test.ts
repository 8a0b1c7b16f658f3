/** A member claims shards and cannot run them. The next owner still knows whether the previous owner died or stopped. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setup } from 'xstate'
import type { ErrorValue } from '../../../actors/errors/errors.js'
import type { HostLogger } from '../../../runtime/core/util/default-logger.js'
import type { ClusterMember } from '../../../runtime/hosts/member/cluster-member.js'
import { type AnyDefinition, createRuntime, defineActor } from '../../../runtime/index.js'
import { serverFor } from '../../support/nats/nats-fixture.js'
import { inspectionLimits } from '../../support/timeouts.js'
import { until } from '../../support/until.js'

const SHARDS = 2

const good = defineActor({
  machine: setup({}).createMachine({ id: 'lamp', initial: 'off', states: { off: {} } }),
  version: '1',
})
/** A different structure under the same version, which only the deprecated name refuses. That makes the takeover fail. */
const bad = defineActor({
  machine: setup({}).createMachine({ id: 'lamp', initial: 'on', states: { on: {} } }),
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
      shard === undefined || failures.set(shard, error?.message ?? '')
    const logger = { warn, error: warn } as unknown as HostLogger
    const start = async (actor: AnyDefinition, directory = 'first') =>
      (await createRuntime({
        actors: [actor],
        path: join(path, directory),
        cluster,
        control: false,
        limits: inspectionLimits,
        logger,
      })) as ClusterMember
    const owning = (member: ClusterMember) => until(() => member.owned.length === SHARDS || undefined)

    const first = await start(good)
    await owning(first)
    await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(key => first.actor(good, key).start(undefined)))
    if (how === 'killed') await first.membership.abandon()
    await first.stop()

    // With an empty directory and no other member running, it meets the actors only when it claims their shards.
    const second = await start(bad, 'second')
    await until(() => failures.size === SHARDS || undefined)
    for (const message of failures.values()) assert.match(message, /has another structure/)
    await second.stop()

    await using third = await start(good)
    await owning(third)
    const { takenFromDead, takenInOrder } = third.counts
    assert.deepEqual(
      { takenFromDead, takenInOrder },
      how === 'killed'
        ? { takenFromDead: SHARDS, takenInOrder: 0 }
        : { takenFromDead: 0, takenInOrder: SHARDS },
    )
  })
