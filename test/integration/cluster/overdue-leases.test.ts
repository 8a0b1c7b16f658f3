/** What members do while a lease is overdue, when they lose one, and when they stop. Each is behind a link that the test can cut. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { fromPromise, setup } from 'xstate'
import { type Limits, limits } from '#actors/limits/limits.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, createWorker, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { owningAll, UNTIL_DRAINED } from '#test/support/members.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { NEVER_MS, testLimits } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'

/** A payment that ends when the test opens its gate. */
function payments(options: { readonly queue?: string } = {}) {
  const { open, opened } = gate()
  const signals: AbortSignal[] = []
  const pay = activity(
    async ({ signal }) => {
      signals.push(signal)
      await opened
      return 'paid'
    },
    { once: true, ...options },
  )
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay },
    *run({ pay }) {
      try {
        return yield* pay()
      } catch (error) {
        return (error as { code: string }).code
      }
    },
  })
  return {
    order,
    pay,
    open,
    signals,
    begun: (count: number) => until(() => signals.length >= count || undefined),
  }
}

async function linkedMember(cluster: OperatedCluster, id: string, given: Partial<Limits> = {}) {
  const link = await cluster.link()
  return {
    link,
    member: (await cluster.member(id, { servers: link.url, member: id }, given)) as ClusterMember,
  }
}

async function ownerAndStandby(t: TestContext, given: Partial<Limits>) {
  const work = payments()
  const cluster = await OperatedCluster.open(t, [work.order])
  const [a, b] = [await linkedMember(cluster, 'a', given), await linkedMember(cluster, 'b', given)]
  await owningAll(a.member, b.member)
  const [owner, standby] = a.member.owned.length === 1 ? [a, b] : [b, a]
  return { ...work, cluster, owner, standby }
}

test('activities that get a slot while the lease is overdue begin after its renewal, and not before', async t => {
  const { order, open, signals, begun } = payments()
  const cluster = await OperatedCluster.open(t, [order])
  const { member, link } = await linkedMember(cluster, 'a', { activitiesRunningMax: 2 })
  const orders = Array.from({ length: 10 }, (_, key) => member.actor(order, `${key}`))
  await Promise.all(orders.map(one => one.start()))
  await begun(2)
  const { runner } = member.shard(0)!.running!.host
  await until(() => runner.waiting === 8 || undefined)
  await link.partition()
  await until(() => !member.membership.isValid() || undefined)
  open()
  await until(() => runner.running === 0 || undefined)
  const begunMeanwhile = signals.length
  await link.heal()
  assert.equal(begunMeanwhile, 2)
  assert.deepEqual(await ended(Promise.all(orders.map(one => one.output()))), Array(10).fill('paid'))
  assert.equal(signals.length, 10)
})

test('a plain promise begins once, although the lease is overdue at its dispatch and a timer stops it', async t => {
  let isOverdue = false
  const begunWhileOverdue: boolean[] = []
  const machine = setup({
    actors: { track: fromPromise(() => new Promise(() => void begunWhileOverdue.push(isOverdue))) },
    actions: {
      stall() {
        isOverdue = true
      },
    },
  }).createMachine({
    id: 'visit',
    initial: 'open',
    states: { open: { entry: 'stall', invoke: { src: 'track' }, after: { 10: 'closed' } }, closed: {} },
  })
  const visit = defineMachine({ machine, version: '1' })
  const { member } = await linkedMember(await OperatedCluster.open(t, [visit]), 'a')
  // No real fault can be placed between two effects of one commit.
  const owns = t.mock.method(member.membership, 'owns', () => !isOverdue)
  await member.actor(visit, 'v').start()
  const asked = owns.mock.callCount()
  await until(() => owns.mock.callCount() > asked + 10 || undefined)
  isOverdue = false
  await member.actor(visit, 'v').waitFor('closed')
  await until(() => begunWhileOverdue.length > 0 || undefined)
  assert.deepEqual(begunWhileOverdue, [false])
})

test('a silent member keeps its shard until its connection is closed, and logs which shard it lost and why', async t => {
  const { cluster, owner, standby, order, begun, signals } = await ownerAndStandby(t, {
    memberAwayMsMax: NEVER_MS,
  })
  const handle = standby.member.actor(order, 'o')
  await handle.start()
  await begun(1)
  await owner.link.partition()
  const isLongSilent = ({ silentMs }: { silentMs: number }) => silentMs > 2 * limits.leaseMs
  await until(() => standby.member.membership.members().some(isLongSilent) || undefined)
  assert.deepEqual([standby.member.owned, signals[0]!.aborted], [[], false])
  await owner.link.refuse()
  assert.equal(await ended(handle.output()), 'OutcomeUnknown')
  await owner.link.heal()
  await until(() => signals[0]!.aborted || undefined)
  assert.match(String(signals[0]!.reason), /shard 0 has ended on this member/)
  assert.match(cluster.log, /a shard has ended on this member.*"shard":0.*another member/)
  assert.match(cluster.log, /a shard lost its owner.*"shard":0.*order\/o pay/)
  assert.doesNotMatch(cluster.log, /process ended|runtime failed/)
})

test('a read over HTTP outlasts the takeover of a silent member', async t => {
  const { owner, standby, order, open } = await ownerAndStandby(t, {})
  open()
  await standby.member.actor(order, 'o').start()
  await owner.link.partition()
  const { status } = await standby.member.fetch(new Request('http://localhost/actors/order/o'))
  await owner.link.heal()
  assert.equal(status, 200)
})

test('a stopping member leaves a new activity to the next owner', async t => {
  const { cluster, owner, standby, order, open, signals } = await ownerAndStandby(t, {
    ...UNTIL_DRAINED,
    memberAwayMsMax: NEVER_MS,
  })
  const handle = (await cluster.client()).actor(order, 'o')
  const { host } = owner.member.shard(0)!.running!
  await standby.link.partition()
  const stopped = owner.member.stop({ graceMs: '20s' })
  await until(() => owner.member.membership.isDraining || undefined)
  await handle.start()
  await host.whenIdle()
  const begunMeanwhile = signals.length
  await standby.link.heal()
  open()
  await stopped
  assert.deepEqual([begunMeanwhile, await handle.output(), signals.length], [0, 'paid', 1])
})

test('an attempt that is recorded as started, but still waits at a hand-over, runs on the next owner', async t => {
  const { owner, standby, order, open, signals } = await ownerAndStandby(t, {
    ...UNTIL_DRAINED,
    activitiesRunningMax: 1,
  })
  const orders = ['first', 'second'].map(key => standby.member.actor(order, key))
  await Promise.all(orders.map(one => one.start()))
  await until(() => owner.member.shard(0)!.running!.host.runner.waiting === 1 || undefined)
  await owner.member.drain()
  open()
  assert.deepEqual(
    [...(await Promise.all(orders.map(one => one.output()))), signals.length],
    ['paid', 'paid', 2],
  )
})

test('a worker leaves a silent server before its lease expires', async t => {
  const { order, pay, open, begun } = payments({ queue: 'pay' })
  const cluster = await OperatedCluster.open(t, [order])
  const member = await cluster.member('a', {}, {}, { queues: 'elsewhere' })
  const links = [await cluster.link(), await cluster.link()]
  const servers = links.map(({ url }) => url)
  await using _ = await createWorker({ servers, queue: 'pay', activities: { pay }, leaseMs: '10s' })
  await member.actor(order, 'o').start()
  await begun(1)
  await links.find(({ connections }) => connections > 0)!.partition()
  open()
  assert.equal(await member.actor(order, 'o').output(), 'paid')
})

test('an attempt whose reply to a poll is lost returns to its queue', async t => {
  const { order, pay, open, signals } = payments({ queue: 'pay' })
  const cluster = await OperatedCluster.open(t, [order])
  const member = (await cluster.member('a', {}, {}, { queues: 'elsewhere' })) as ClusterMember
  await owningAll(member)
  const link = await cluster.link()
  const { queues } = member.shard(0)!.running!.host
  const poll = queues.poll.bind(queues)
  let leased = 0
  t.mock.method(queues, 'poll', async (request: Parameters<typeof poll>[0]) => {
    const tasks = await poll(request)
    if (tasks.length > 0 && ++leased === 1) await link.cut()
    return tasks
  })
  await using _ = await createWorker({
    servers: link.url,
    queue: 'pay',
    activities: { pay },
    limits: testLimits,
  })
  open()
  await member.actor(order, 'o').start()
  assert.deepEqual([await member.actor(order, 'o').output(), leased, signals.length], ['paid', 2, 1])
})
