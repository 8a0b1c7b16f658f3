/** What counts as a change of an actor or a call, for a decision that carries `seen`. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { callsOf, membersOf, seenList } from '#actors/contract/decide-each.ts'
import { seenOf } from '#actors/model/seen.ts'
import { type ActivityArguments, activity, defineStore, defineWorkflow } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'

const CHANGED = { code: 'NotHandled', details: { hasChanged: true } }
const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000]
const reason = 'by an operator'

function shop(t: TestContext) {
  const gateway = { keys: new Set<string>(), answer: Promise.withResolvers<string>() }
  const charge = activity(async ({ input, idempotencyKey }: ActivityArguments<string>) => {
    gateway.keys.add(idempotencyKey)
    if (input === 'slow') return gateway.answer.promise
    throw new Error('the gateway timed out')
  })
  const order = defineWorkflow({
    type: 'order',
    actors: { charge },
    *run({ charge, key }) {
      return yield* charge(key)
    },
  })
  const account = defineStore({
    type: 'account',
    create: () => undefined,
    store: {
      context: { balance: 0 },
      on: { DEPOSIT: ({ balance }: { balance: number }) => ({ balance: balance + 1 }) },
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [order, account], logger: { warn() {}, error() {} } })
  t.after(() => rt.stop())
  const { api } = rt.engine.service
  const view = async (address: string) => (await api.get({ address }))!
  return {
    ...{ rt, api, gateway, order, account, view },
    look: async (address: string) => ({ address, seen: seenOf(await view(address)) }),
    async lookAtCall(address: string) {
      const { id: call, since, seen } = (await view(address)).pending![0]!
      return { address, call, since, seen, reason }
    },
  }
}

test('of two resets to one state, the second is refused even in the same commit', async t => {
  const { rt, api, account, look } = shop(t)
  for (let count = 0; count < 2; count++) await rt.actor(account, 'a').send({ type: 'DEPOSIT' })
  const request = { ...(await look('account/a')), toSeq: 2, reason }
  const [first, second] = await Promise.allSettled([api.reset({ ...request, id: 'r' }), api.reset(request)])
  assert.equal(first.status, 'fulfilled')
  assert.deepEqual(Object(second).reason?.details, CHANGED.details)
  assert.equal((await api.reset({ ...request, id: 'r' })).duplicate, true)
  assert.doesNotMatch(JSON.stringify(await api.history({ address: 'account/a' })), /seen/)
  assertReplays(rt)
})

test('a command that is ahead in the inbox counts as a change', async t => {
  const { rt, api, account, look, view } = shop(t)
  const deposit = () => api.send({ address: 'account/a', event: { type: 'DEPOSIT' } })
  await rt.actor(account, 'a').send({ type: 'DEPOSIT' })
  for (const decide of [api.terminate, api.erase]) {
    const target = await look('account/a')
    await Promise.all([deposit(), assert.rejects(decide({ ...target, reason }), CHANGED)])
  }
  assert.deepEqual((await view('account/a')).context, { balance: 3 })
})

test('an event neither starts an erased actor again, nor reaches its successor at the same entry', async t => {
  const { rt, api, account, look } = shop(t)
  const handle = rt.actor(account, 'a')
  await handle.send({ type: 'DEPOSIT' })
  const request = { ...(await look('account/a')), event: { type: 'DEPOSIT' } }
  await handle.erase()
  await assert.rejects(api.send(request), CHANGED)
  await rt.advance(1)
  await handle.send({ type: 'DEPOSIT' })
  await assert.rejects(api.send(request), CHANGED)
  await api.send({ address: 'account/a', event: { type: 'UNKNOWN' } })
  await assert.rejects(api.send(request), CHANGED)
})

test('failed attempts and ignored events are no change, but a pause is', async t => {
  const { rt, api, order, account, look, view } = shop(t)
  await rt.actor(account, 'a').send({ type: 'DEPOSIT' })
  for (const key of ['o-1', 'o-2']) await rt.actor(order, key).start()
  const [idle, first, second] = await Promise.all(['account/a', 'order/o-1', 'order/o-2'].map(look))
  await api.send({ address: 'account/a', event: { type: 'UNKNOWN' } })
  await rt.advance(HOUR_MS)
  assert.ok((await view('order/o-1')).pending![0]!.attempt > 10)
  for (const target of [idle!, first!]) await api.terminate({ ...target, reason })
  await rt.advance(DAY_MS)
  await assert.rejects(api.terminate({ ...second!, reason }), CHANGED)
})

test('after another attempt, a retrying call can be failed, but gets no new key', async t => {
  const { rt, api, order, lookAtCall } = shop(t)
  const handle = rt.actor(order, 'o-1')
  await handle.start()
  await rt.advance(HOUR_MS)
  const call = await lookAtCall('order/o-1')
  await rt.advance(HOUR_MS)
  await assert.rejects(api.settle({ ...call, as: 'newKey' }), CHANGED)
  await api.settle({ ...call, as: 'failed' })
  await assert.rejects(handle.output(), /by an operator/)
})

for (const [state, waitMs] of [
  ['retrying', HOUR_MS],
  ['paused', DAY_MS],
] as const)
  test(`once a ${state} call has a new key, no decision of a second operator is taken`, async t => {
    const { rt, api, order, gateway, lookAtCall } = shop(t)
    await rt.actor(order, 'o-1').start()
    await rt.advance(waitMs)
    const call = await lookAtCall('order/o-1')
    await api.settle({ ...call, as: 'newKey', commandId: 'first' })
    await rt.advance(waitMs)
    for (const as of ['newKey', 'sameKey', 'done', 'failed'] as const)
      await assert.rejects(api.settle({ ...call, as }), CHANGED)
    assert.equal((await api.settle({ ...call, as: 'newKey', commandId: 'first' })).duplicate, true)
    assert.equal(gateway.keys.size, 2)
  })

test('a call that was paused again after an attempt under its old key has changed', async t => {
  const { rt, api, order, lookAtCall } = shop(t)
  await rt.actor(order, 'o-1').start()
  await rt.advance(DAY_MS)
  const call = await lookAtCall('order/o-1')
  await api.settle({ ...call, as: 'sameKey' })
  await rt.advance(DAY_MS)
  await assert.rejects(api.settle({ ...call, as: 'failed' }), CHANGED)
})

test('a call in doubt is not closed if it has turned out to have succeeded', async t => {
  const { rt, api, order, gateway } = shop(t)
  await rt.actor(order, 'slow').start()
  await rt.actor(order, 'slow').terminate(reason)
  const read = async () => {
    const { id } = (await api.problems({})).problems[0]!
    return { ...callsOf(await membersOf(id, api.problemMembers))[0]!, reason }
  }
  const unknown = await read()
  gateway.answer.resolve('r-1')
  await rt.advance(1)
  await assert.rejects(api.closeCall(unknown), CHANGED)
  await api.closeCall(await read())
  assert.deepEqual((await api.problems({})).problems, [])
})

test('a batch takes all of a long list, and no actor that has changed or is not on it', async t => {
  const { rt, api, account, view } = shop(t)
  const started = await Promise.all(['x', 'y', 'z'].map(key => api.start({ address: `account/${key}` })))
  // The batch continues as new after 5,000 actors. These have been erased since they were listed.
  const erased = Array.from({ length: 4_999 }, (_, index) => ({ address: `account/a-${index}`, seen: '1@1' }))
  const seen = seenList([
    ...erased,
    ...started.map(({ snapshot }) => ({ address: snapshot.id, seen: seenOf(snapshot) })),
  ])
  for (const key of ['z', 'later']) await rt.actor(account, key).send({ type: 'DEPOSIT' })
  const input = { query: { type: 'account' }, order: { terminate: reason }, seen }
  await api.start({ address: 'perdure:batch/b', input, until: 'done' })
  assert.deepEqual((await view('perdure:batch/b')).output, {
    matched: 5_002,
    applied: 2,
    skipped: 5_000,
    failed: 0,
  })
  assert.equal(await api.count({ type: 'account', status: 'active' }), 2)
})

test("a batch's list is refused if it names another type", async t => {
  const { api } = shop(t)
  const start = (seen: unknown) =>
    api.start({
      address: 'perdure:batch/b',
      input: { query: { type: 'account' }, order: { retry: true }, seen },
    })
  await assert.rejects(start([['order/o-1', '1@1']]), /'order\/o-1' is not of the type 'account'/)
  await assert.rejects(start(['account/a']), /must be an array of \[address, seen\]/)
  assert.equal(await api.get({ address: 'perdure:batch/b' }), undefined)
})
