/** The manual's recipe erases a person's own actors, and leaves every other hit for a person to decide. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { defineMachine, defineStore, defineWorkflow, type Mentions } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { erasePerson } from '#test/support/erase-person.ts'

interface Purchase {
  readonly customer: string
  readonly referrer?: string
  readonly giftFor?: string
}
const types = { context: {} as Purchase, input: {} as Purchase }
const gift = setup({ types }).createMachine({ context: ({ input }) => input })
const order = defineMachine({
  version: '1',
  retainMs: '1d',
  rememberIdsMs: '1h',
  machine: setup({
    types: { ...types, events: {} as { type: 'REASSIGN'; to: string } | { type: 'PAY' } },
    actors: { gift },
  }).createMachine({
    id: 'order',
    context: ({ input }) => input,
    invoke: { id: 'gift', src: 'gift', input: ({ context }) => ({ customer: context.giftFor ?? '' }) },
    initial: 'open',
    states: {
      open: { on: { PAY: 'paid', REASSIGN: { actions: assign({ customer: ({ event }) => event.to }) } } },
      paid: { type: 'final' },
    },
  }),
})
const newsletter = defineWorkflow({
  type: 'newsletter',
  version: '1',
  keep: { entries: 2 },
  types: { events: {} as { type: 'ISSUE' } },
  *run({ receive }, _: { email: string }) {
    for (;;) yield* receive('ISSUE')
  },
})
const profile = defineStore({
  type: 'profile',
  version: '1',
  create: () => undefined,
  store: { context: {}, on: {} },
})

const owners = [
  { definition: order, field: 'context.customer', text: 'cus_Ann' },
  { definition: newsletter, field: 'input.email', text: 'ann@example.com' },
  { definition: profile, field: 'key', text: 'cus_Ann' },
]
const actors = [order, newsletter, profile]
const idsIn = (found: Mentions) => found.actors.map(({ id }) => id)

test("it erases the person's actors, and no one else's", async () => {
  await using runtime = await createTestRuntime({ actors })
  const orders = {
    own: { customer: 'cus_Ann' },
    'given-away': { customer: 'cus_Ann' },
    'taken-over': { customer: 'cus_Bob' },
    referred: { customer: 'cus_Bob', referrer: 'cus_Ann' },
    'gift-for-her': { customer: 'cus_Bob', giftFor: 'cus_Ann' },
    'longer-id': { customer: 'cus_Anna' },
    'other-case': { customer: 'cus_ann' },
  }
  for (const [key, purchase] of Object.entries(orders)) await runtime.actor(order, key).start(purchase)
  await runtime.actor(order, 'given-away').send({ type: 'REASSIGN', to: 'cus_Bob' })
  await runtime.actor(order, 'taken-over').send({ type: 'REASSIGN', to: 'cus_Ann' })
  await runtime.actor(newsletter, 'capitals').start({ email: 'Ann@Example.com' })
  await runtime.actor(newsletter, 'joann').start({ email: 'joann@example.com' })
  for (const key of ['cus_Ann', 'cus_Anna']) await runtime.actor(profile, key).start()

  const left = await erasePerson(runtime as never, owners)
  const others = ['gift-for-her', 'given-away', 'longer-id', 'other-case', 'referred'].map(
    key => `order/${key}`,
  )
  assert.deepEqual(idsIn(left), ['newsletter/joann', ...others, 'profile/cus_Anna'])
  assert.equal(await runtime.count(order), others.length)
})

test("it erases Tom's order, although the field's name `customer` contains his name", async () => {
  await using runtime = await createTestRuntime({ actors })
  for (const customer of ['tom', 'bob']) await runtime.actor(order, `o-${customer[0]}`).start({ customer })
  for (const text of ['tom', 'customer'])
    await erasePerson(runtime as never, [{ definition: order, field: 'context.customer', text }])
  assert.equal(await runtime.actor(order, 'o-t').getSnapshot(), undefined)
  assert.equal(await runtime.count(order), 1)
})

test('it erases a workflow by its input, although its history is pruned', async () => {
  await using runtime = await createTestRuntime({ actors })
  const run = runtime.actor(newsletter, 'n-1')
  await run.start({ email: 'ann@example.com' })
  for (let issue = 0; issue < 40; issue++) await run.send({ type: 'ISSUE' })
  await runtime.advance('1d')
  await runtime.compact()
  const places = (await runtime.mentions(['ann@example.com'])).actors[0]!.hits.map(({ place }) => place)
  assert.ok(!places.includes('history'))
  assert.deepEqual(idsIn(await erasePerson(runtime as never, owners)), [])
  assert.equal(await run.getSnapshot(), undefined)
})

test("it leaves the actor that has got the key of the person's deleted actor", async () => {
  await using runtime = await createTestRuntime({ actors })
  const reused = runtime.actor(order, 'o-1')
  await reused.send({ type: 'PAY' }, { start: { customer: 'cus_Ann' } })
  while ((await reused.getSnapshot()) !== undefined) await runtime.advance('12h')
  await reused.start({ customer: 'cus_Bob' })
  const left = await erasePerson(runtime as never, owners)
  assert.ok(left.actors.flatMap(({ hits }) => hits).every(({ place }) => place === 'deleted'))
  assert.equal((await reused.getSnapshot())?.context.customer, 'cus_Bob')
  await runtime.compact()
  assert.deepEqual(idsIn(await runtime.mentions(['cus_Ann'])), [])
})
