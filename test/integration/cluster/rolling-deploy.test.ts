/** Old and new code side by side: commands wait for a member that has their type or version. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type AnyDefinition, activity, connect, defineStore, defineWorkflow, starts } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { attempts, paymentWith } from '#test/support/changing-code.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { isSoak } from '#test/support/effort.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until, untilCostly } from '#test/support/until.ts'

const pack = activity(async () => 'packed')
const types = { events: {} as { type: 'CONFIRM' } }

const orderV1 = defineWorkflow({
  type: 'order',
  version: '1',
  types,
  actors: { pack },
  *run({ pack, receive }) {
    yield* receive('CONFIRM')
    return yield* pack(null)
  },
})
const shipment = defineWorkflow({
  type: 'shipment',
  version: '1',
  *run({ sleep }) {
    yield* sleep(5)
    return 'shipped'
  },
})
const order = defineWorkflow({
  type: 'order',
  version: '2',
  previous: [orderV1],
  types,
  actors: { pack, ship: starts(shipment) },
  *run({ pack, ship, receive, key }) {
    yield* receive('CONFIRM')
    yield* pack(null)
    return yield* ship({ key })
  },
})
const list = defineStore({
  type: 'list',
  version: '1',
  create: () => undefined,
  schemas: { events: { ADD: z.object({ n: z.number().nonnegative() }) } },
  store: {
    context: { items: [] as number[] },
    on: { ADD: ({ items }, { n }: { n: number }) => ({ items: [...items, n] }) },
  },
})

const OLD = [orderV1]
const NEW = [order, shipment, list]

async function heldOn(member: ClusterMember): Promise<number> {
  return Number(/^perdure_held_commands (\d+)/m.exec(await member.metrics())?.[1])
}

/** An old and a new member, which both own shards. */
async function sideBySide(deploy: Awaited<ReturnType<typeof deployments>>) {
  const [old, updated] = [await deploy('a', OLD), await deploy('c', NEW)]
  await owningAll(old, updated)
  return { old, updated }
}

/** Runs orders on member `a` until the log lacks the first ones, so that an empty disk starts from checkpoints. Returns their versions by key. */
async function ordersBeforePurge(t: TestContext, deploy: Awaited<ReturnType<typeof deployments>>) {
  const member = await deploy('a', OLD, {
    own: { checkpointEntriesMin: 5, checkpointEntriesPerActor: 1, checkpointCheckMs: 50 },
  })
  const floors = new LogFloors(await connectionFor(t, deploy.url), { names: namesOf() })
  const sent = new Map<string, string>()
  await owningAll(member)
  await untilCostly(async () => {
    await Promise.all(
      Array.from({ length: 8 }, async () => {
        const key = `early-${sent.size}`
        sent.set(key, '1')
        await member.actor(orderV1, key).start()
        await member.actor(orderV1, key).send({ type: 'CONFIRM' })
      }),
    )
    // A checkpoint includes the entries that are not materialized.
    for (const { journal } of member.shards) journal?.materialize()
    return (await Promise.all(member.owned.map(shard => floors.get(shard)))).every(Boolean) || undefined
  })
  await member.stop()
  return sent
}

test('three members under load are replaced one by one, with empty disks and code with a new type and a new version', async t => {
  const deploy = await deployments(t, UNTIL_DRAINED)
  const sent = await ordersBeforePurge(t, deploy)
  const members = new Map<string, ClusterMember>()
  for (const name of ['a', 'b', 'c']) members.set(name, await deploy(name, OLD))
  await owningAll(...members.values())
  const loads = new Map<string, () => Promise<void>>()
  let held = 0
  const load = (name: string, definition: typeof orderV1) => {
    let isOver = false
    const loops = [0, 1].map(async loop => {
      for (let index = 0; !isOver; index++) {
        const key = `${name}-${definition.version}-${loop}-${index}`
        const actor = members.get(name)!.actor(definition, key)
        if ((await actor.start()).held) held++
        await actor.send({ type: 'CONFIRM' })
        sent.set(key, definition.version)
        if (!isSoak) await delay(600)
      }
    })
    loads.set(name, async () => {
      isOver = true
      await Promise.all(loops)
    })
  }
  const moreOrders = () => {
    const { size } = sent
    return until(() => sent.size >= size + (isSoak ? 30 : 18) || undefined)
  }
  for (const name of members.keys()) load(name, orderV1)
  for (const name of ['a', 'b', 'c']) {
    await moreOrders()
    await loads.get(name)!()
    await members.get(name)!.stop()
    members.set(name, await deploy(name, NEW, { isEmpty: true }))
    load(name, order as unknown as typeof orderV1)
    await owningAll(...members.values())
  }
  await moreOrders()
  await Promise.all([...loads.values()].map(stop => stop()))

  const member = members.get('a')!
  await until(async () => (await member.count(order, { status: 'done' })) === sent.size || undefined)
  for (const [key, version] of sent) {
    const actor = member.actor(order, key)
    assert.equal(await actor.output(), version === '2' ? 'shipped' : 'packed', key)
    const seqs = []
    for await (const { seq } of actor.history()) seqs.push(seq)
    assert.ok(seqs.length >= 3 && seqs.every((seq, index) => seq === index + 1), `${key}: ${seqs}`)
  }
  assert.ok(held > 0, 'some starts had to wait')
  assert.equal((await member.api.stats()).deadLetters, 0)
  assert.deepEqual(await Promise.all([...members.values()].map(heldOn)), [0, 0, 0])
})

test('held commands are stored once, are shown, and are applied once and in order after a crash', async t => {
  const deploy = await deployments(t)
  const { old, updated } = await sideBySide(deploy)
  const actor = updated.actor(list, keyOn(old, 'list'))
  const numbers = Array.from({ length: 300 }, (_, n) => n)
  const asked = actor.ask({ type: 'ADD', n: 0 }, { timeoutMs: 120_000 })
  const receipts = await Promise.all(
    numbers.slice(1).map(n => actor.send({ type: 'ADD', n }, { id: `${n}` })),
  )
  assert.ok(receipts.every(({ held }) => held))
  await actor.send({ type: 'ADD', n: 1 }, { id: '1' })
  const started = await updated.actor(order, keyOn(old, 'order')).start()
  assert.deepEqual([started.held, started.created], [true, true])
  assert.throws(() => started.snapshot, /waits for a member that has order@2/)

  const newer = keyOn(updated, 'order')
  await updated.actor(order, newer).start()
  assert.equal((await old.actor(orderV1, newer).getSnapshot())?.version, '2')

  assert.equal(await heldOn(old), 301)
  assert.deepEqual(await updated.api.deadLetters({}), [])
  assert.equal((await updated.api.stats()).deadLetters, 0)
  for (const { journal } of old.shards) assert.deepEqual(journal?.pending(), [])
  const { stdout } = await perdure(undefined, 'doctor', '--nats', deploy.url)
  assert.match(stdout, /held commands on a.*300 wait for list/)

  const waited = actor.waitFor(({ context }) => context.items.length >= 300, { timeoutMs: 120_000 })
  await old.membership.abandon()
  await old.stop()
  await actor.send({ type: 'ADD', n: 300 })
  await Promise.all([asked, waited])
  assert.deepEqual((await actor.getSnapshot())?.context.items, [...numbers, 300])
  await until(async () => (await updated.count(order, { version: '2' })) === 2 || undefined)
})

test('a held command is validated by the member that has its code, and is erased with its actor', async t => {
  const deploy = await deployments(t)
  const { old, updated } = await sideBySide(deploy)
  const [invalid, erased] = [keyOn(old, 'list', 'invalid'), keyOn(old, 'list', 'erased')]
  const tell = (key: string, n: number) =>
    updated.api.send({ address: `list/${key}`, event: { type: 'ADD', n } })
  const refused = assert.rejects(tell(invalid, -1), { code: 'InvalidEvent' })
  await updated.actor(list, erased).send({ type: 'ADD', n: 1 })
  await until(async () => (await heldOn(old)) === 2 || undefined)
  await updated.actor(list, erased).erase()
  assert.equal(await heldOn(old), 1)
  await old.stop()
  await refused
  assert.equal(await updated.count(list), 0)
})

test('commands wait only within the limits, and only for code that a member has', async t => {
  const deploy = await deployments(t, { deployWaitMsMax: 3_000, deployCommandsMax: 2 })
  const { old, updated } = await sideBySide(deploy)
  await assert.rejects(updated.api.send({ address: `typo/${keyOn(old, 'typo')}`, event: { type: 'GO' } }), {
    code: 'NotFound',
  })
  const actor = updated.actor(list, keyOn(old, 'list'))
  const sends = await Promise.allSettled([1, 2, 3].map(n => actor.send({ type: 'ADD', n })))
  assert.deepEqual(
    sends.map(one => (one.status === 'fulfilled' ? one.value.held : one.reason.code)),
    [true, true, 'Overloaded'],
  )
  await until(async () => (await updated.api.stats()).deadLetters === 2 || undefined)
  assert.match((await updated.api.deadLetters({}))[0]!.error.message, /unknown actor type 'list'/)
  const late = updated.actor(order, keyOn(old, 'order'))
  await late.start()
  assert.equal((await late.waitFor('receive')).version, '1')
})

test('an actor that has called a new activity waits while an older member owns its shard', async t => {
  const deploy = await deployments(t)
  const [before, after] = [paymentWith(attempts(1), {}), paymentWith(attempts(1), { hasAudit: true })]
  const old = await deploy('a', [before])
  let updated = await deploy('c', [after])
  await owningAll(old, updated)
  const [audited, plain] = [keyOn(updated, 'payment', 'audited'), keyOn(updated, 'payment', 'plain')]
  const hasResult = ({ context }: { context: { results: string[] } }) => context.results.length > 0
  await updated.actor(after, audited).ask({ type: 'AUDIT' }, { start: undefined, until: hasResult })
  await updated.actor(after, plain).start()
  await updated.stop()
  const ends = await Promise.all([audited, plain].map(key => old.actor(before, key).send({ type: 'END' })))
  assert.deepEqual(
    ends.map(({ held }) => held),
    [true, undefined],
  )
  // The actor is suspended, and holds the event itself.
  assert.equal((await old.api.list({ quarantined: true })).length, 1)
  const output = old.actor(before, audited).output()
  updated = await deploy('c', [after])
  assert.deepEqual(await output, ['audited'])
})

test('a member without a name keeps its id across restarts', async t => {
  const deploy = await deployments(t)
  const first = await deploy('a', OLD, { hasId: false })
  const other = await deploy('b', OLD, { hasId: false })
  await first.stop()
  assert.equal((await deploy('a', OLD, { hasId: false })).membership.id, first.membership.id)
  assert.notEqual(other.membership.id, first.membership.id)
})

test('a client with a new type connects while only some members have it', async t => {
  for (const [first, second] of [
    [OLD, NEW],
    [NEW, OLD],
  ]) {
    const deploy = await deployments(t)
    const members = [await deploy('a', first!), await deploy('c', second!)]
    await owningAll(...members)
    await using client = await connect({ actors: NEW, servers: deploy.url, limits: testLimits })
    const one = client.actor(shipment, keyOn(members[first === NEW ? 0 : 1]!, 'shipment'))
    await one.start()
    assert.equal(await one.output(), 'shipped')
  }
})

test('clients need a new version before the members, and a new type after them', async t => {
  const deploy = await deployments(t)
  const clientOf = (actors: readonly AnyDefinition[]) =>
    connect({ actors, servers: deploy.url, limits: testLimits })
  const member = await deploy('a', [orderV1])
  await assert.rejects(clientOf([order, shipment]), /unknown actor type 'shipment'/)
  await using old = await clientOf([orderV1])
  await using early = await clientOf([order])
  await early.actor(order, 'o-1').start()
  assert.equal((await early.actor(order, 'o-1').getSnapshot())?.version, '1')
  await member.stop()
  await (await deploy('a', NEW)).actor(order, 'o-2').start()
  assert.equal((await early.actor(order, 'o-2').getSnapshot())?.version, '2')
  await assert.rejects(
    async () => (await old.actor(orderV1, 'o-2').getSnapshot())?.context,
    /this client was not given/,
  )
})
