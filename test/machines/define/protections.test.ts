/** The protections of the newest version: which an older version inherits, and which it must state itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { assign, createMachine } from 'xstate'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import { type AnyDefinition, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const machine = createMachine({
  id: 'loan',
  context: { payments: 0 },
  initial: 'review',
  states: {
    review: { tags: 'defer', on: { 'loan.approved': 'open' } },
    open: {
      on: {
        PAY: { actions: assign({ payments: ({ context }) => context.payments + 1 }) },
        BREAK: { actions: assign({ payments: ({ event }) => event.missing.field }) },
      },
    },
  },
})
const laterMachine = createMachine({ id: 'loan', on: { LATER: { actions: () => {} } } })
const anyEventMachine = createMachine({ id: 'loan', on: { '*': { actions: () => {} } } })

type Define = (options: object) => AnyDefinition
const asMachine: Define = options => defineMachine({ machine, ...options })
const asStore: Define = options =>
  defineStore({ type: 'loan', store: { context: {}, on: { PAY: context => context } }, ...options })
const asWorkflow: Define = options => defineWorkflow({ type: 'loan', *run() {}, ...options })
const refund = tool({ inputSchema: z.object({}), execute: async () => 'done' })
const asAgent: Define = options =>
  defineAgent({ type: 'loan', model: 'a/model', tools: { refund }, ...options })

function twoVersions(own: object, newest: object, define = asMachine): AnyDefinition {
  return define({ ...newest, version: '2', previous: [define({ ...own, version: '1' })] })
}

const schema = z.object({ cents: z.number().positive() })
const accept = () => true
const approval = { refund: 'user-approval' }

/** The options of the older and the newest version, the refusal, and an option with which the older one is accepted. */
const REFUSED: readonly [object, object, string, object, Define?][] = [
  [{}, { internalEvents: ['loan.*'] }, "'internalEvents' for loan.approved", { internalEvents: [] }],
  [
    { machine: anyEventMachine },
    { internalEvents: ['PAY'] },
    "'internalEvents' for PAY",
    { internalEvents: [] },
  ],
  [{}, { unhandled: 'refuse' }, "'unhandled'", { unhandled: 'default' }],
  [{ defer: ['PAY'] }, { defer: ['PAY'], doubleClickMs: 0 }, "'doubleClickMs'", { doubleClickMs: '10s' }],
  [{}, { cancelEvent: () => ({ type: 'PAY' }) }, "'cancelEvent'", { cancelEvent: { type: 'BREAK' } }],
  [{ events: {} }, { events: { PAY: schema } }, "'events' for PAY", { events: { PAY: z.object({}) } }],
  [{}, { events: { PAY: schema } }, "'events' for PAY", { events: { PAY: z.object({}) } }, asStore],
  [{}, { events: { PAY: schema } }, "'events' for PAY", { events: {} }, asWorkflow],
  [{}, { accepts: { PAY: accept } }, "'accepts' for PAY", { accepts: {} }, asWorkflow],
  [
    { events: { PAY: schema }, accepts: {} },
    { events: { PAY: schema }, accepts: { PAY: accept } },
    "'accepts' for PAY",
    { accepts: { PAY: accept } },
    asWorkflow,
  ],
  [{}, { replies: { PAY: schema } }, "'replies' for PAY", { replies: {} }, asWorkflow],
  [{}, { tokenBudget: 1_000 }, "'tokenBudget'", { tokenBudget: 9_000 }, asAgent],
  [
    {},
    { toolApproval: approval },
    "'toolApproval' for refund",
    { toolApproval: { refund: 'not-applicable' } },
    asAgent,
  ],
  [
    {},
    { toolApproval: () => 'user-approval' },
    "'toolApproval' for refund",
    { toolApproval: approval },
    asAgent,
  ],
  [
    {},
    { tools: { refund: { ...refund, needsApproval: true } } },
    "'toolApproval' for refund",
    { toolApproval: approval },
    asAgent,
  ],
  [
    { tools: {}, prepareCall: (call: object) => call },
    { toolApproval: approval },
    "'toolApproval' for refund",
    { toolApproval: approval },
    asAgent,
  ],
]

test('a definition is refused until an older version states a protection that could harm its actors', () => {
  for (const [own, newest, lacked, stated, define] of REFUSED) {
    const message = new RegExp(`version '1' lacks the ${lacked} of version '2'.*give version '1' its own`)
    assert.throws(() => twoVersions(own, newest, define), { code: 'InvalidDefinition', message })
    twoVersions({ ...own, ...stated }, newest, define)
  }
})

test('the refusal names the value that leaves the older actors as they are', () => {
  const waivers: readonly [object, string, Define?][] = [
    [{ events: { PAY: schema } }, 'a schema that lets everything pass'],
    [{ accepts: { PAY: accept } }, 'a function that lets everything pass', asWorkflow],
    [{ tokenBudget: 1_000 }, 'a budget that it will not reach', asAgent],
  ]
  for (const [newest, waiver, define] of waivers)
    assert.throws(() => twoVersions({}, newest, define), {
      message: new RegExp(`such as ${waiver} to leave`),
    })
})

test('an older version needs no protection for an event or a tool that it does not have', () => {
  const forLater = { internalEvents: ['LATER'], events: { LATER: schema }, cancelEvent: { type: 'LATER' } }
  const unconcerned: readonly [object, object, Define?][] = [
    [{}, { machine: laterMachine, ...forLater }],
    [{}, { unhandled: 'ignore', defer: ['PAY'], doubleClickMs: 0 }],
    [
      { events: { PAY: schema } },
      { events: { PAY: schema, LATER: schema }, accepts: { LATER: accept } },
      asWorkflow,
    ],
    [{}, { cancelEvent: { type: 'CANCEL' } }, asWorkflow],
    [{ tools: {} }, { toolApproval: () => 'user-approval' }, asAgent],
  ]
  for (const [own, newest, define] of unconcerned) assert.doesNotThrow(() => twoVersions(own, newest, define))
})

/** Starts a loan on version 1, and deploys version 2. */
async function olderLoan(own: object, newest: object, limits = {}) {
  const older = defineMachine({ machine, ...own, version: '1' })
  const current = defineMachine({ machine, ...newest, version: '2', previous: [older] })
  const runtime = await createTestRuntime({ actors: [older], limits, logger: { warn() {}, error() {} } })
  await runtime.actor(older, 'ann').start()
  await runtime.deploy({ actors: [current] })
  const loan = runtime.actor(current, 'ann')
  const payments = async () => (await loan.getSnapshot())!.context.payments
  return { runtime, loan, payments, [Symbol.asyncDispose]: () => runtime.stop() }
}

test("an older actor defers the newest version's events, unless its version has a list of its own", async () => {
  const paymentsWith = async (own: object) => {
    await using older = await olderLoan(own, { defer: ['PAY'], doubleClickMs: 0 })
    for (const type of ['PAY', 'PAY', 'loan.approved']) await older.loan.send({ type }).catch(() => {})
    return await older.payments()
  }
  assert.equal(await paymentsWith({}), 2)
  assert.equal(await paymentsWith({ defer: [] }), 0)
})

test("an older actor waits for the fix of a bug if the newest version has `onBug: 'wait'`", async () => {
  const lettersWith = async (newest: object) => {
    await using older = await olderLoan({}, newest)
    await older.loan.send({ type: 'loan.approved' })
    await older.loan.send({ type: 'BREAK' }, { delayMs: 1 })
    await older.runtime.advance(1)
    return (await older.runtime.stats()).deadLetters
  }
  assert.equal(await lettersWith({}), 1)
  assert.equal(await lettersWith({ onBug: 'wait' }), 0)
})

const DAY = 86_400_000

for (const [situation, own, newest, limits] of [
  ['the newest version remembers it for longer', {}, { rememberIdsMs: '30d' }, {}],
  ['its own time is shorter', { rememberIdsMs: '1d' }, { rememberIdsMs: '30d' }, {}],
  ['the newest version has a shorter time', { rememberIdsMs: '30d' }, { rememberIdsMs: '1d' }, {}],
  ["the runtime's limit is longer", {}, { rememberIdsMs: '10d' }, { recentCommandAgeMsMax: 30 * DAY }],
] as const)
  test(`an older actor recognizes a repeat after 20 days if ${situation}`, async () => {
    await using older = await olderLoan(own, newest, limits)
    await older.loan.send({ type: 'loan.approved' })
    await older.loan.send({ type: 'PAY' }, { id: 'first' })
    await older.runtime.advance(20 * DAY)
    await older.loan.send({ type: 'PAY' }, { id: 'second' })
    await older.loan.send({ type: 'PAY' }, { id: 'first' })
    assert.equal(await older.payments(), 2)
  })
