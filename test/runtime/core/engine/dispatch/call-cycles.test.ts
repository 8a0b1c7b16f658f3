import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { calls, defineMachine, defineWorkflow, sleep, starts } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { account } from '#test/support/paying-accounts.ts'

/** A clerk asks its office for a turn, or with `{ naps: true }` only sleeps for an hour. */
const clerk = defineWorkflow({
  type: 'clerk',
  version: '1',
  actors: { askTurn: calls<{ type: 'TURN' }, undefined>('office') },
  *run({ askTurn }, { naps }: { naps?: boolean }) {
    if (naps) yield* sleep('1h')
    else yield* askTurn({ key: 'o', event: { type: 'TURN' } })
  },
})

/** An office waits for a clerk, and never gives it a turn. For an hour it also waits for a timer or another clerk. */
const office = defineWorkflow({
  type: 'office',
  version: '1',
  types: { events: {} as { type: 'TURN' } },
  actors: { clerk: starts(clerk) },
  *run({ all, clerk }, other: 'timer' | 'clerk') {
    const nap = other === 'timer' ? sleep('1h') : clerk({ key: 'napping', input: { naps: true } })
    yield* all([clerk({ key: 'asking', input: {} }), nap])
  },
})

/** A branch starts a machine, which calls the branch back but gives up after an hour. */
const courier = defineMachine({
  version: '1',
  machine: setup({ actors: { ring: calls('branch') } }).createMachine({
    id: 'courier',
    initial: 'ringing',
    states: {
      ringing: {
        invoke: { src: 'ring', input: { key: 'b', event: { type: 'RING' } } },
        after: { 3600000: 'gone' },
      },
      gone: { type: 'final' },
    },
  }),
})
const branch = defineWorkflow({
  type: 'branch',
  version: '1',
  types: { events: {} as { type: 'RING' } },
  actors: { courier: starts(courier) },
  *run({ courier }) {
    yield* courier({ key: 'c' })
  },
})

/** A payer takes the other payer's credit only after its own call has timed out. */
const payerOf = (type: string, other: string, options: { timeoutMs?: '1h' }) =>
  defineWorkflow({
    type,
    version: '1',
    types: { events: {} as { type: 'CREDIT' } },
    actors: { credit: calls<{ type: 'CREDIT' }, undefined>(other, options) },
    *run({ credit, receive, reply }) {
      yield* sleep('1s')
      try {
        yield* credit({ key: 'k', event: { type: 'CREDIT' } })
      } catch {
        reply(yield* receive('CREDIT'), undefined)
      }
    },
  })
const [patient, hasty] = [payerOf('patient', 'hasty', {}), payerOf('hasty', 'patient', { timeoutMs: '1h' })]

async function openBank(t: TestContext) {
  const warned: string[] = []
  const warn = (fields: object, message: string) => {
    if (/each other.*timeoutMs/.test(message) && 'actor' in fields) warned.push(String(fields.actor))
  }
  const rt = await engineFixture(
    [account, clerk, office, courier, branch, patient, hasty],
    {},
    { warn, error() {} },
  )
  t.after(() => rt.stop())
  return { rt, warned, pay: (from: string, to: string) => rt.actor(account, from).send({ type: 'PAY', to }) }
}

for (const crashes of [false, true])
  test(`each caller in a cycle is reported once after 15 minutes${crashes ? ', across a crash' : ''}`, async t => {
    const { rt, warned, pay } = await openBank(t)
    await Promise.all([pay('a', 'b'), pay('b', 'c'), pay('c', 'a')])
    await rt.advance('14m')
    if (crashes) await rt.crash()
    assert.deepEqual(warned, [])
    await rt.advance('2m')
    assert.deepEqual(warned.toSorted(), ['account/a', 'account/b', 'account/c'])
    await pay('a', 'd')
    await rt.advance('3d')
    assert.equal(warned.length, 3)
  })

test('a workflow that calls its own key is reported', async t => {
  const { rt, warned, pay } = await openBank(t)
  await pay('a', 'a')
  await rt.advance('16m')
  assert.deepEqual(warned, ['account/a'])
  assert.match((await rt.engine.api.why({ address: 'account/a' }))!.sentence, /waits for its own reply/)
})

test('long calls are reported only when a later call closes a cycle', async t => {
  const { rt, warned, pay } = await openBank(t)
  for (let index = 0; index < 50; index++) await pay(`payer-${index}`, `payee-${index}`)
  await rt.advance('3d')
  assert.deepEqual(warned, [])
  await pay('payee-7', 'payer-7')
  await rt.advance('16m')
  assert.deepEqual(warned.toSorted(), ['account/payee-7', 'account/payer-7'])
})

test('a cycle that a cancellation has ended is not reported', async t => {
  const { rt, warned, pay } = await openBank(t)
  await Promise.all([pay('a', 'b'), pay('b', 'a')])
  await rt.advance('10m')
  await rt.actor(account, 'a').cancel('it waits in a cycle')
  await rt.advance('1h')
  assert.equal((await rt.actor(account, 'b').getSnapshot())?.status, 'error')
  assert.deepEqual(warned, [])
})

for (const other of ['timer', 'clerk'] as const)
  test(`a circle is reported only once its wait for a ${other} outside it has ended`, async t => {
    const { rt, warned } = await openBank(t)
    const why = async () => (await rt.engine.api.why({ address: 'clerk/asking' }))?.kind
    await rt.actor(office, 'o').start(other)
    for (let step = 0; step < 5; step++) await rt.advance('10m')
    assert.deepEqual([warned, await why()], [[], 'timer'])
    for (let step = 0; step < 6; step++) await rt.advance('10m')
    assert.deepEqual([warned, await why()], [['clerk/asking'], 'cycle'])
  })

test("a circle that a machine's timer will end is not reported", async t => {
  const { rt, warned } = await openBank(t)
  await rt.actor(branch, 'b').start()
  await rt.advance('30m')
  assert.equal(
    (await rt.engine.api.why({ address: 'courier/c' }))?.sentence,
    'ring waits for the reply of branch/b',
  )
  await rt.advance('1h')
  assert.deepEqual([warned, (await rt.actor(branch, 'b').getSnapshot())?.status], [[], 'done'])
})

test("a circle that a call's timeout will end is not reported", async t => {
  const { rt, warned } = await openBank(t)
  for (const payer of [patient, hasty]) await rt.actor(payer, 'k').start()
  for (let step = 0; step < 3; step++) await rt.advance('10m')
  assert.equal((await rt.engine.api.why({ address: 'patient/k' }))?.kind, 'cycle')
  await rt.advance('1h')
  assert.deepEqual([warned, (await rt.actor(patient, 'k').getSnapshot())?.status], [[], 'done'])
})
