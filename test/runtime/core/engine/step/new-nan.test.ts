import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, assign, createMachine, emit, raise, sendTo } from 'xstate'
import { activity, asks, defineMachine, defineStore, defineWorkflow, ref } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const logger = { warn() {}, error() {} }
const missing = undefined as unknown as number
const total = () => 900 + missing

const account = defineStore({
  type: 'account',
  version: '1',
  store: {
    context: { balance: 900, kept: undefined as unknown },
    on: {
      deposit: (context, { cents }: { cents: number }) => ({ ...context, balance: context.balance + cents }),
      depositInPlace: (context, { cents }: { cents: number }) => {
        context.balance += cents
        return context
      },
      keep: (context, { value }: { value: unknown }) => ({ ...context, kept: value }),
      copy: context => ({ ...context, kept: [context.kept] }),
    },
  },
  selectors: { average: () => total() },
})

const madeByMachine = {
  'context.items[1].cents would be NaN': { actions: assign({ items: () => [{}, { cents: total() }] }) },
  'context.due would be an invalid date': { actions: assign({ due: () => new Date(missing) }) },
  'context.byName would be NaN': { actions: assign({ byName: () => new Map([['ann', total()]]) }) },
  "in the call of 'pay', input.cents would be NaN": { target: 'paying' },
  "in the message 'deposit', event.cents would be NaN": {
    actions: sendTo(ref('account', 'ann') as never, () => ({ type: 'deposit', cents: total() }) as never),
  },
  "in the message 'PAID', event.cents would be NaN": {
    actions: emit(() => ({ type: 'PAID', cents: total() })),
  },
  "in the message 'LATER', event.cents would be NaN": {
    actions: raise(() => ({ type: 'LATER', cents: total() }), { delay: 1_000 }),
  },
  'output.cents would be NaN': { target: 'paid' },
}

for (const [problem, GO] of Object.entries(madeByMachine))
  for (const executor of ['compiled', 'reference'] as const)
    test(`a ${executor} machine is refused: ${problem}`, async () => {
      const config = {
        id: 'order',
        initial: 'open',
        states: {
          open: { on: { GO } },
          paying: { invoke: { src: 'pay', input: () => ({ cents: total() }) } },
          paid: { type: 'final' },
        },
        output: () => ({ cents: total() }),
      }
      const machine: AnyStateMachine = createMachine(config as never, {
        actors: { pay: activity(async () => 1) },
      })
      const order = defineMachine({ machine, type: 'order', version: '1', executor })
      await using runtime = await createTestRuntime({ actors: [order, account], logger })
      const handle = runtime.actor(order, 'o')
      await handle.start(undefined)
      await assert.rejects(handle.send({ type: 'GO' }), (error: Error) => error.message.includes(problem))
      assert.equal((await handle.getSnapshot())?.value, 'open')
    })

test('a deposit without its amount is refused, and the balance stays', async () => {
  await using runtime = await createTestRuntime({ actors: [account], logger })
  const ann = runtime.actor(account, 'ann')
  await ann.start()
  for (const type of ['deposit', 'depositInPlace'] as const)
    await assert.rejects(ann.send({ type, cents: missing }), /context\.balance would be NaN.*store null/)
  assert.equal((await ann.getSnapshot())?.context.balance, 900)
})

test('a NaN or an invalid date that the event brings, or that the state has, passes', async () => {
  await using runtime = await createTestRuntime({ actors: [account], logger })
  for (const [key, value] of Object.entries({ number: Number.NaN, date: new Date(Number.NaN) })) {
    const handle = runtime.actor(account, key)
    await handle.start()
    await handle.send({ type: 'keep', value })
    await handle.send({ type: 'copy' })
    await handle.fork(`${key}-fork`)
    assert.equal(
      String((await runtime.actor(account, `${key}-fork`).getSnapshot())?.context.kept),
      String(value),
    )
  }
})

test('a workflow is suspended before it pays NaN, and the fix resumes it', async () => {
  const paid: unknown[] = []
  const pay = activity(async ({ input }: { input: number }) => void paid.push(input))
  const claimWith = (amount: () => number) =>
    defineWorkflow({
      type: 'claim',
      version: '1',
      actors: { pay },
      *run({ pay, sleep }) {
        yield* sleep('1d')
        yield* pay(amount())
      },
    })
  const [broken, fixed] = [claimWith(total), claimWith(() => 900)]
  await using runtime = await createTestRuntime({ actors: [broken], logger })
  await runtime.actor(broken, 'c').start()
  await runtime.advance('2d')
  assert.match((await runtime.problems())[0]?.example.error?.message ?? '', /'pay', input would be NaN/)
  await runtime.deploy({ actors: [fixed] })
  await runtime.advance('1m')
  assert.deepEqual(paid, [900])
})

test("a selector's NaN does not reach the actor that asks", async () => {
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    actors: { average: asks(account, 'average', { timeoutMs: '1m' }) },
    *run({ average }) {
      return yield* average({ key: 'ann', event: { type: 'deposit', cents: 1 } })
    },
  })
  await using runtime = await createTestRuntime({ actors: [report, account], logger })
  await runtime.actor(account, 'ann').start()
  await runtime.actor(report, 'r').start()
  await runtime.advance('1s')
  assert.match(JSON.stringify(await runtime.problems()), /in the answer to report\/r, output would be NaN/)
})

test('an upgrade whose migrate makes a NaN is refused', async () => {
  const store = { context: { balance: 0 }, on: {} }
  const v1 = defineStore({ type: 'wallet', version: '1', store })
  const migrate = () => ({ context: { balance: total() } })
  const v2 = defineStore({ type: 'wallet', version: '2', store, migrate })
  await using runtime = await createTestRuntime({ actors: [v1], logger })
  await runtime.actor(v1, 'w').start()
  await runtime.deploy({ actors: [v2], acceptBrokenRuns: true })
  await assert.rejects(runtime.actor(v2, 'w').upgrade(), /changed nothing: context\.balance would be NaN/)
})
