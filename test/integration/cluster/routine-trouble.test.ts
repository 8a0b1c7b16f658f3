/**
 * The table of troubles in docs/operate/cluster.md, with default limits. `npm run soak -- troubles` runs all of them.
 * PERDURE_TROUBLE selects some by a pattern, or one by a number, which counts around the list.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { isSoak } from '#test/support/effort.ts'
import { freeze, type Running, thaw } from '#test/support/faults/processes.ts'
import { steadyMs } from '#test/support/faults/slow-jobs.ts'
import { type Harm, TroubledCluster } from '#test/support/faults/troubled-cluster.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { stopwatch } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

interface Trouble {
  readonly name: string
  readonly isOnlyInSoak?: true
  /** The member whose shards are taken over, so that its own steps are lost. */
  readonly loses?: string
  /** For steps that must end within the grace period of a stop. */
  readonly stepMs?: number
  cause(cluster: TroubledCluster, t: TestContext): Promise<void>
}

/** What is left of the lease of a worker or consumer just before its renewal, less the time to find the way back. */
const OUTLASTED_MS = 17_000
/** Longer than a lease, and too short for a takeover. */
const AWAY_MS = 5_000

async function frozen(processes: readonly Running[], meanwhile: () => Promise<void>): Promise<void> {
  await Promise.all(processes.map(freeze))
  await meanwhile().finally(() => Promise.all(processes.map(thaw)))
}

const TROUBLES: readonly Trouble[] = [
  {
    name: 'NATS is frozen for 4 s',
    cause: ({ nats }) => frozen(nats.servers, () => delay(4_000)),
  },
  {
    name: `a member is cut off for ${AWAY_MS} ms, and begins nothing without its lease`,
    isOnlyInSoak: true,
    async cause(cluster) {
      const { links } = cluster.member('a')
      const parted = Promise.all(links.map(link => link.partition()))
      const expiresMs = steadyMs() + limits.leaseMs
      await Promise.all([parted, delay(AWAY_MS)])
      const begun = cluster.beginnings.filter(({ by, atMs }) => by === 'a' && atMs > expiresMs)
      await Promise.all(links.map(link => link.heal()))
      assert.deepEqual(begun, [])
    },
  },
  {
    name: `a member is frozen for ${AWAY_MS} ms`,
    isOnlyInSoak: true,
    cause: cluster => frozen([cluster.member('b').child.process], () => delay(AWAY_MS)),
  },
  ...[5_000, -5_000].map(
    (skewMs): Trouble => ({
      name: `the clock of a member jumps by ${skewMs} ms`,
      ...(skewMs < 0 && { isOnlyInSoak: true }),
      async cause(cluster) {
        cluster.inject('c', { skewMs })
        await cluster.settled('c')
        cluster.inject('c', { skewMs: 0 })
      },
    }),
  ),
  // One of the three owns the consumer group, and one coordinates the queues.
  ...['a', 'b', 'c'].map(
    (id): Trouble => ({
      name: `member ${id} is silent until it is replaced`,
      ...(id !== 'a' && { isOnlyInSoak: true }),
      loses: id,
      cause: cluster => frozen([cluster.member(id).child.process], () => cluster.settled(id)),
    }),
  ),
  {
    name: 'the event loop of a member is blocked for 5 s',
    isOnlyInSoak: true,
    async cause(cluster) {
      cluster.inject('c', { blockMs: 5_000 })
      await delay(5_000)
    },
  },
  {
    name: 'NATS is frozen for 30 s',
    isOnlyInSoak: true,
    cause: ({ nats }) => frozen(nats.servers, () => delay(30_000)),
  },
  ...['PERDURE_JOURNAL', 'KV_perdure_members'].map(
    (stream): Trouble => ({
      name: `the leader of ${stream} is killed`,
      isOnlyInSoak: true,
      async cause({ nats }, t) {
        const { streams } = await managerOf(await connectionTo(t, nats.urls[0]!))
        const name = await until(async () => (await streams.info(stream)).cluster?.leader)
        const leader = nats.servers[Number(name.slice(1)) - 1]!
        await leader.kill()
        await delay(12_000)
        await leader.restart()
        await nats.ready()
      },
    }),
  ),
  ...[0, 1, 2].map(
    (at): Trouble => ({
      name: `server ${at + 1} of NATS stands still for 20 s`,
      isOnlyInSoak: true,
      cause: ({ nats }) => frozen([nats.servers[at]!], () => delay(20_000)).then(() => nats.ready()),
    }),
  ),
  {
    name: 'NATS restarts one server at a time',
    isOnlyInSoak: true,
    async cause({ nats }) {
      for (const server of nats.servers) {
        // Lame duck mode, as in Kubernetes.
        process.kill(server.pid, 'SIGUSR2')
        await until(() => !server.runs || undefined)
        await server.restart()
        await nats.ready()
      }
    },
  },
  {
    name: 'a rolling deploy',
    isOnlyInSoak: true,
    stepMs: 8_000,
    async cause(cluster) {
      for (const id of ['a', 'b', 'c']) {
        await cluster.member(id).child.end('SIGTERM')
        await cluster.join(id)
        await cluster.settled()
      }
    },
  },
  {
    name: 'a member is killed',
    isOnlyInSoak: true,
    loses: 'b',
    async cause(cluster, t) {
      const elapsedMs = stopwatch()
      await cluster.member('b').child.end()
      await cluster.settled('b')
      t.diagnostic(`its shards had settled on the others after ${elapsedMs()} ms`)
      await cluster.join('b')
    },
  },
  { name: 'a member joins', isOnlyInSoak: true, cause: cluster => cluster.join('d') },
]

function isSelected({ name, isOnlyInSoak }: Trouble, index: number): boolean {
  const pattern = process.env.PERDURE_TROUBLE
  if (pattern === undefined) return isSoak || !isOnlyInSoak
  return /^\d+$/.test(pattern) ? Number(pattern) % TROUBLES.length === index : new RegExp(pattern).test(name)
}

test('routine trouble repeats no step, and leaves none in doubt', async t => {
  assert.ok(limits.memberAwayMsMax + 2_000 < OUTLASTED_MS, 'a takeover must not count as a long stall')
  const cluster = await TroubledCluster.start(t)
  for (const { name, cause, loses, stepMs = 45_000 } of TROUBLES.filter(isSelected))
    await t.test(name, async t => {
      const { harms, jobs, longestWaitMs } = await cluster.during(() => cause(cluster, t), stepMs)
      t.diagnostic(`${jobs} jobs, ${harms.length} harmed; a start waited up to ${longestWaitMs} ms`)
      const isLong = longestWaitMs > OUTLASTED_MS
      if (isLong)
        t.diagnostic('the wait may have outlasted their leases: workers and consumers are not checked')
      const isExpected = ({ by, what }: Harm) =>
        (loses !== undefined && (by === loses || by === 'nobody')) ||
        (isLong && (by === 'consumer' || what.includes('OnWorker')))
      const unexpected = harms.filter(harm => !isExpected(harm))
      assert.deepEqual(unexpected, [], [JSON.stringify(unexpected), ...cluster.log].join('\n'))
      assert.deepEqual(
        harms.filter(({ what }) => /^pay\w* began [2-9]/.test(what)),
        [],
        'a step with `once` began twice',
      )
    })
})
