/** Past states and timelines after an edit: today's code proposes, and the journal decides. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { runToCompletion } from '#journal/index.ts'
import { recalled } from '#runtime/core/engine/index.ts'
import { offlineView } from '#runtime/core/views/offline-view.ts'
import { type AnyDefinition, defineMachine, defineStore, defineWorkflow, step } from '#runtime/index.ts'
import { Deploys, HOUR_MS, LARGE, type OrderEdit, orderWith } from '#test/support/edited-code.ts'

const address = 'order/o'
const RARELY = 1000
const ADD = { ADD: { actions: assign({ total: ({ context }) => context.total + 1 }) } }

async function after(t: TestContext, first: AnyDefinition, events: string[], digestEvery = RARELY) {
  const site = new Deploys(t)
  await site.deploy(first, digestEvery)
  await site.send('o', ...events)
  return site
}

const stateAt = async (site: Deploys, atSeq: number) => (await site.actor('o').getSnapshot({ atSeq }))!
const timelineOf = (site: Deploys, before?: number) => site.runtime.engine.api.timeline({ address, before })

const ADDITIONS: Record<string, OrderEdit> = {
  field: { context: { currency: 'usd', address: { city: 'Oslo', zip: '' } } },
  state: { states: { wrapping: { after: { 1000: 'paid' } } } },
  substate: {
    open: { initial: 'valid', states: { valid: {} } },
    states: { paid: { initial: 'kept', states: { kept: {} } } },
  },
  tag: { open: { tags: ['unpaid'] } },
  version: { options: { version: '2', migrate: (state: object) => state } },
}

for (const [what, edit] of Object.entries(ADDITIONS))
  for (const digestEvery of [1, RARELY])
    test(`an added ${what} leaves the past as it was, with a digest every ${digestEvery} entries`, async t => {
      const site = await after(t, orderWith({ on: ADD }), ['ADD', 'ADD', 'PAY'], digestEvery)
      await site.runtime.advance(HOUR_MS)
      const { seq: last } = await site.state('o')
      const read = async () => {
        const states = []
        for (let seq = 1; seq < last; seq++) states.push(await stateAt(site, seq))
        return {
          marks: new Set(states.map(({ inferred }) => inferred)),
          past: [
            states.map(({ value, context }) => [value, context]),
            (await timelineOf(site, last + 1)).rows,
          ],
        }
      }
      const { past } = await read()
      await site.deploy(orderWith({ on: ADD, ...edit }), digestEvery)
      const expected = { marks: new Set(digestEvery === 1 ? [undefined] : [undefined, true]), past }
      assert.deepEqual(await read(), expected)
      const { journal, bindings, limits } = site.runtime.engine.service.history
      const offline = offlineView(address, 2, { journal, bindings, limits })!
      assert.deepEqual([offline.value, offline.inferred], ['open', undefined])
      if (what === 'version') return
      await site.actor('o').send({ type: 'ADD' }, { id: site.id })
      assert.deepEqual(await read(), expected, 'after its upgrade')
    })

test('a store that has gained a field has its earlier contexts, also from a snapshot', async t => {
  const storeWith = (added: object) =>
    defineStore({
      type: 'order',
      version: '1',
      snapshotEvery: 3,
      store: {
        context: { cents: 0, ...LARGE, ...added },
        on: { ADD: context => ({ ...context, cents: context.cents + 1 }) },
      },
    })
  const site = await after(t, storeWith({}), ['ADD', 'ADD', 'ADD', 'ADD'])
  await site.deploy(storeWith({ currency: 'usd' }))
  const states = await Promise.all([2, 3, 4].map(seq => stateAt(site, seq)))
  assert.deepEqual(
    states.map(({ context, inferred }) => [context, inferred]),
    [
      [{ cents: 1, ...LARGE }, true],
      [{ cents: 2, ...LARGE }, undefined],
      [{ cents: 3, ...LARGE }, true],
    ],
  )
})

const claimWith = (guard: () => boolean) =>
  defineMachine({
    type: 'order',
    version: '1',
    machine: createMachine({
      initial: 'filed',
      states: {
        filed: { on: { CHECK: [{ guard, target: 'reviewed' }, 'approved'] } },
        reviewed: { on: { PAY: 'paid', NOTE: {} } },
        approved: { on: { PAY: 'paid', NOTE: {} } },
        paid: { type: 'final' },
      },
    }),
  })
const withLimit = (limit: number) => claimWith(() => 300 > limit)

for (const [what, edited] of Object.entries({ guard: claimWith(() => true), constant: withLimit(100) }))
  test(`a changed ${what} shows no review that never happened`, async t => {
    const site = await after(t, withLimit(500), ['CHECK', 'NOTE', 'PAY'])
    await site.deploy(edited)
    const { rows } = await timelineOf(site)
    assert.deepEqual(
      rows.flatMap(({ kind, name }) => (kind === 'state' ? name : [])),
      ['filed', 'approved', 'paid'],
    )
    for (const seq of [2, 3]) {
      await assert.rejects(stateAt(site, seq), { code: 'Unavailable' })
      await assert.rejects(site.actor('o').reset({ toSeq: seq, reason: 'a test' }), { code: 'Unavailable' })
    }
  })

test('a value that a later step has overwritten is inferred, and neither a reset nor a fork takes it', async t => {
  const setting = (total: () => number) =>
    orderWith({
      context: LARGE,
      on: { SET: { actions: assign({ total }) }, CLEAR: { actions: assign({ total: 0 }) } },
    })
  const site = await after(
    t,
    setting(() => 10),
    ['SET', 'CLEAR', 'UNKNOWN'],
  )
  await site.deploy(
    setting(() => 99),
    RARELY,
  )
  assert.equal((await stateAt(site, 2)).inferred, true)
  const refusal = { code: 'Unavailable', message: /after entry 2 is only inferred/ }
  await assert.rejects(site.actor('o').reset({ toSeq: 2, reason: 'a test' }), refusal)
  await assert.rejects(site.actor('o').fork('copy', { atSeq: 2 }), refusal)
  const marks = []
  for await (const { inferred } of site.runtime.engine.service.states(address, 1)) marks.push(inferred)
  assert.deepEqual(marks, [true, true, undefined])
  // The present record proves this state, since the entry after it has changed nothing.
  assert.equal(
    (await site.actor('o').reset({ toSeq: 3, reason: 'a test', id: site.id })).snapshot.context.total,
    0,
  )
})

test('an end has its stored output, or one that is marked as inferred', async t => {
  const endingWith = (output: () => number) =>
    defineMachine({
      type: 'order',
      version: '1',
      machine: createMachine({
        initial: 'open',
        states: { open: { on: { END: 'over' } }, over: { type: 'final' } },
        output,
      }),
    })
  const site = await after(
    t,
    endingWith(() => 1),
    ['END'],
  )
  await site.actor('o').reset({ toSeq: 1, reason: 'a test', id: site.id })
  await site.actor('o').send({ type: 'END' }, { id: site.id })
  await site.deploy(endingWith(() => 2))
  const ends = (await timelineOf(site)).rows.filter(({ kind }) => kind === 'end')
  assert.deepEqual(
    ends.map(({ output, inferred }) => [output, inferred]),
    [
      [2, true],
      [1, undefined],
    ],
  )
})

test("a workflow's context is inferred, and a reset takes its recorded steps", async t => {
  const common = {
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'ADD' } },
    context: { total: 0 },
  }
  const first = defineWorkflow({
    ...common,
    *run({ context, receive }) {
      for (;;) context.total += (yield* receive('ADD')) ? 1 : 0
    },
  })
  const edited = defineWorkflow({
    ...common,
    *run({ context, receive }) {
      for (;;) context.total += (yield* receive('ADD')) ? 2 : 0
    },
  })
  const site = await after(t, first, ['ADD', 'ADD'])
  await site.deploy(edited)
  assert.equal((await stateAt(site, 2)).inferred, true)
  await site.actor('o').reset({ toSeq: 2, reason: 'a test', id: site.id })
})

test('a step that a changed helper has added is not shown in the past of an ended workflow', async t => {
  const runWith = (names: string[]) =>
    defineWorkflow({
      type: 'order',
      version: '1',
      *run() {
        for (const name of names) yield* step(name, async () => name)
      },
    })
  const site = await after(t, runWith(['charge', 'ship']), [])
  await site.actor('o').output()
  assert.equal((await stateAt(site, 1)).value, 'charge')
  await site.deploy(runWith(['audit', 'charge', 'ship']))
  for (const seq of [1, 2]) await assert.rejects(stateAt(site, seq), { code: 'Unavailable' })
})

test('a long replay lets other work run, and entries without a hash of their effects are not replayed', async t => {
  const site = await after(t, orderWith({ on: ADD }), Array(90).fill('ADD'))
  await site.deploy(orderWith({ on: ADD, context: { currency: 'usd' } }))
  const { history } = site.runtime.engine.service
  assert.ok([...recalled(address, 89, history)].length >= 89 / history.limits.readShareEntriesMax)

  const entries = history.journal.entries.bind(history.journal)
  t.mock.method(history.journal, 'entries', (...args: Parameters<typeof entries>) =>
    entries(...args).map(entry => ({ ...entry, format: PAST_FORMAT_OF.effectHashes - 1 })),
  )
  assert.throws(() => runToCompletion(recalled(address, 2, history)), { code: 'Unavailable' })
  assert.match((await timelineOf(site)).incomplete!, /did not record effects/)
})

const countingBy = (step: () => number, options = {}) =>
  orderWith({
    context: LARGE,
    on: { ADD: { actions: assign({ total: step }) }, CLEAR: { actions: assign({ total: 0 }) } },
    options,
  })

test('the stored record proves the state before a termination, which ran no code, so a reset undoes it', async t => {
  const first = countingBy(() => 10)
  const site = await after(t, first, ['ADD'])
  await site.actor('o').terminate('by mistake')
  const reset = (toSeq: number) => site.actor('o').reset({ toSeq, reason: 'a test', id: site.id })
  await site.deploy(
    countingBy(() => 99),
    RARELY,
  )
  await assert.rejects(reset(2), /cannot be rebuilt/)
  await site.deploy(
    countingBy(() => Number('10')),
    RARELY,
  )
  const { status, context } = (await reset(2)).snapshot
  assert.deepEqual([status, context.total], ['active', 10])
})

test('a cancelEvent may overwrite a value, so the state before it is inferred', async t => {
  const options = { cancelEvent: { type: 'CLEAR' } }
  const site = await after(
    t,
    countingBy(() => 10, options),
    ['ADD'],
  )
  await site.actor('o').cancel('by mistake', { id: site.id })
  await site.deploy(
    countingBy(() => 99, options),
    RARELY,
  )
  assert.equal((await stateAt(site, 2)).inferred, true)
})
