/** `deploy` in the test runtime. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queryObjects } from 'node:v8'
import { setup } from 'xstate'
import { ShardHost } from '#runtime/core/engine/index.ts'
import { activity, defineMachine, defineStore, defineWorkflow, sleep } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'

const DAY = 86_400_000
const logger = { warn() {}, error() {} }
const real = () => activity<void, unknown>(() => Promise.reject(new Error('not replaced')))

const machineWith = (waiting: string, pay: string) =>
  setup({ actors: { [pay]: real() } }).createMachine({
    id: 'subscription',
    initial: waiting,
    states: {
      [waiting]: { after: { [30 * DAY]: 'paying' } },
      paying: { invoke: { src: pay, onDone: 'paid' } },
      paid: {},
    },
  })
const v1 = defineMachine({ version: '1', machine: machineWith('trial', 'charge') })
const v2 = defineMachine({
  version: '2',
  machine: machineWith('trialing', 'bill'),
  previous: [v1],
  migrate: ({ value, context }) => ({ value: value === 'trial' ? 'trialing' : value, context }),
})
const charge = async () => {}

test('a test upgrades one actor, and leaves another on its version', async () => {
  await using runtime = await createTestRuntime({ actors: [v1], activities: { charge } })
  for (const key of ['ann', 'bob']) await runtime.actor(v1, key).start()
  await runtime.advance('20d')
  await runtime.deploy({ actors: [v2], activities: { bill: charge } })
  await runtime.actor(v2, 'ann').upgrade()
  await runtime.crash()
  await runtime.advance('9d')
  assert.deepEqual([runtime.calls('charge').length, runtime.calls('bill').length], [0, 0])
  await runtime.advance('1d')
  assert.deepEqual([runtime.calls('charge').length, runtime.calls('bill').length], [1, 1])
})

test('a deploy that breaks a waiting actor is refused, and the earlier code goes on', async () => {
  await using runtime = await createTestRuntime({ actors: [v1], activities: { charge }, logger })
  const ann = runtime.actor(v1, 'ann')
  await ann.start()
  const renamed = defineMachine({ version: '1', machine: machineWith('trialing', 'charge') })
  await assert.rejects(runtime.deploy({ actors: [renamed] }), /subscription\/ann/)
  await runtime.advance('30d')
  assert.equal((await ann.getSnapshot())?.value, 'paid')
})

test('a broken run is suspended if the deploy accepts that, and continues after a rollback', async () => {
  const saleWith = (first: 'a' | 'b') =>
    defineWorkflow({
      type: 'sale',
      version: '1',
      actors: { a: activity(charge), b: activity(charge) },
      *run(steps) {
        yield* steps[first]()
        yield* sleep('1d')
      },
    })
  const [good, bad] = [saleWith('a'), saleWith('b')]
  await using runtime = await createTestRuntime({ actors: [good], logger })
  const sale = runtime.actor(good, 's-1')
  await sale.start()
  await assert.rejects(runtime.deploy({ actors: [bad] }), /sale\/s-1/)
  await runtime.deploy({ actors: [bad], acceptBrokenRuns: true })
  await runtime.advance('2d')
  assert.equal((await sale.getSnapshot())?.status, 'active')
  await runtime.deploy({ actors: [good] })
  await runtime.advance('1m')
  assert.equal((await sale.getSnapshot())?.status, 'done')
})

test('a deploy can add a type, which batches and HTTP then know', async () => {
  const counter = defineStore({ type: 'counter', version: '1', store: { context: { count: 0 }, on: {} } })
  await using runtime = await createTestRuntime({ actors: [v1], activities: { charge }, skipTime: true })
  await runtime.actor(v1, 'ann').start()
  await runtime.fetch(new Request('http://localhost/actors/subscription/ann'))
  await runtime.deploy({ actors: [v2, counter], activities: { bill: charge } })
  await runtime.actor(counter, 'c').start()
  assert.equal((await runtime.fetch(new Request('http://localhost/actors/counter/c'))).status, 200)
  await runtime.batch('all', v2, { version: '1' }, { upgrade: true })
  await runtime.advance('1m')
  assert.equal(await runtime.count(v2, { version: '2' }), 1)
})

test('explore disturbs a scenario with a deploy', async () => {
  await explore(() => {
    const paid = new Set<string>()
    const pay = async ({ idempotencyKey }: { idempotencyKey: string }) => void paid.add(idempotencyKey)
    return {
      actors: [v1],
      activities: { charge: pay },
      async scenario(runtime) {
        await runtime.actor(v1, 'ann').start()
        await runtime.advance('20d')
        await runtime.deploy({ actors: [v2], activities: { bill: pay } })
        await runtime.actor(v2, 'ann').upgrade()
        await runtime.advance('11d')
      },
      check(_, { disturbance }) {
        const mayBeUnpaid = disturbance?.kind === 'fail' || disturbance?.kind === 'cancel'
        assert.ok(paid.size === 1 || (paid.size === 0 && mayBeUnpaid), `${paid.size} charges`)
      },
    }
  })
})

test('deploys and crashes leave no earlier engine in memory', async () => {
  await using runtime = await createTestRuntime({ actors: [v1] })
  const before = queryObjects(ShardHost, { format: 'count' })
  for (let round = 0; round < 5; round++) {
    await runtime.deploy({ actors: [v1] })
    await runtime.crash()
  }
  assert.ok(queryObjects(ShardHost, { format: 'count' }) <= before + 1)
})
