/** A charge succeeds, and the input of the next call is too large. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyActorLogic, createMachine, fromPromise, setup } from 'xstate'
import { type Limits, limits } from '#actors/limits/limits.ts'
import { activity, asks, defineMachine, defineWorkflow, each, sends, starts } from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, suspendedBy } from '#test/support/engine-fixture.ts'
import { wallet, withWallets } from '#test/support/wallets.ts'

const text = 'x'.repeat(600_000)
const credit = { key: 'w', event: { type: 'CREDIT' as const, cents: 1, text } }
const charge = activity(async () => {})
let callCount = 0
const summarize = activity<void, unknown>(async () => void callCount++)
const child = defineMachine({
  version: '1',
  machine: createMachine({ id: 'child', entry: () => callCount++ }),
})

async function startOrder(
  t: TestContext,
  next: AnyActorLogic,
  input: () => unknown,
  onError?: unknown,
  changed: Partial<Limits> = {},
) {
  callCount = 0
  const machine = setup({ actors: { charge, next } }).createMachine({
    id: 'order',
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', onDone: 'first', onError: 'declined' } },
      first: {
        invoke: {
          src: 'next',
          input,
          onDone: { guard: () => true, target: 'summarized' },
          onError: onError as string,
        },
      },
      fallback: { invoke: { src: 'next', input, onError: 'paid' } },
      summarized: {},
      paid: {},
      declined: {},
    },
  })
  const order = defineMachine({ machine, version: '1' })
  const { rt, centsOf } = withWallets(t, [order, child], changed)
  const handle = rt.actor(order, 'o')
  await handle.start()
  const settle = async () => {
    await rt.advance('1m')
    return (await handle.getSnapshot())?.value
  }
  return { rt, centsOf, settle }
}

const CALLS: Record<string, [AnyActorLogic, unknown]> = {
  activity: [summarize, text],
  promise: [fromPromise(async () => callCount++), text],
  each: [each(summarize), [text, 'short']],
  child: [child.machine, text],
  starts: [starts(child), { key: 'c', input: text }],
  sends: [sends(wallet), credit],
  asks: [asks(wallet, 'cents'), credit],
}

for (const [kind, [logic, input]] of Object.entries(CALLS))
  test(`that call is not made, and takes its own onError (${kind})`, async t => {
    const { rt, centsOf, settle } = await startOrder(t, logic, () => input, 'fallback')
    assert.deepEqual([await settle(), callCount, await centsOf('w')], ['paid', 0, undefined])
    assertNoFailedSteps(rt)
    assertReplays(rt)
  })

for (const [name, onError] of Object.entries({
  'without an onError': undefined,
  'if its onError makes the same call again': { target: 'first', reenter: true },
}))
  test(`${name}, the actor is suspended until the input fits`, async t => {
    let input = text
    const { rt, settle } = await startOrder(t, summarize, () => input, onError)
    await settle()
    assert.match(suspendedBy(rt, 'order/o') ?? '', /the input of .* raise limits.payloadBytesMax/)
    assertReplays(rt)
    input = 'short'
    await rt.crash()
    assert.deepEqual([await settle(), callCount, rt.calls('charge').length], ['summarized', 1, 1])
  })

test('a child takes its onError also if its input is more than a whole step may send', async t => {
  const { rt, settle } = await startOrder(t, child.machine, () => text, 'paid', {
    stepSendsBytesMax: 550_000,
  })
  assert.deepEqual([await settle(), callCount], ['paid', 0])
  assertReplays(rt)
})

test('if the record cannot hold the input, the actor is suspended in spite of its onError', async t => {
  const { rt, settle } = await startOrder(t, summarize, () => 'x'.repeat(limits.recordBytesMax), 'paid')
  assert.equal(await settle(), 'charging')
  assert.match(suspendedBy(rt, 'order/o') ?? '', /the input of .* raise limits.payloadBytesMax/)
  assertReplays(rt)
})

test('in a workflow that call throws, and the charge is compensated', async t => {
  const order = defineWorkflow({
    type: 'order',
    actors: { charge, summarize, refund: activity(async () => {}) },
    *run({ charge, summarize, refund }) {
      yield* charge()
      try {
        yield* summarize(text)
      } catch (error) {
        yield* refund()
        return (error as Error).name
      }
      return 'summarized'
    },
  })
  const { rt } = withWallets(t, [order])
  await rt.actor(order, 'o').start()
  assert.deepEqual([await rt.actor(order, 'o').output(), rt.calls('refund').length], ['TooLargeError', 1])
  assertReplays(rt)
})

for (const kind of ['sends', 'starts', 'child'])
  test(`a retry of a failed workflow does not take that call for made (${kind})`, async t => {
    const [next, input] = CALLS[kind]!
    const order = defineWorkflow({
      type: 'order',
      actors: { charge, next: next as typeof summarize },
      *run({ charge, next }) {
        yield* charge()
        yield* next(input)
      },
    })
    const { rt } = withWallets(t, [order, child])
    const handle = rt.actor(order, 'o')
    await handle.start()
    await rt.advance('1m')
    await assert.rejects(handle.retry({ resume: true }), { code: 'NotHandled' })
    assert.equal((await handle.getSnapshot())?.status, 'error')
  })
