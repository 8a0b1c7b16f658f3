/** Edits of a context whose fields a stand-in does not show. Each edit is in a helper, so no source text changes. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, assign, createMachine } from 'xstate'
import { z } from 'zod'
import { behavior } from '#actors/model/definition.ts'
import { loadActor } from '#runtime/core/engine/index.ts'
import { type AnyDefinition, defineMachine, defineStore } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

type Fields = Record<string, unknown>
type ContextOf = (input: Fields) => object

const INPUT = { cents: 900, day: '2025-12-24', kind: 'gift' }
const schema = z.object({ cents: z.int() })

function machineWith(context: (args: { input: Fields }) => object, options: object = {}): AnyDefinition {
  const machine: AnyStateMachine = createMachine({
    id: 'order',
    context: context as () => Fields,
    on: { SET: { actions: assign(({ event }) => event.fields) } },
  })
  return defineMachine({ machine, version: '1', ...options })
}

const orderWith = (context: ContextOf, options?: object) =>
  machineWith(({ input }) => context(input), options)

function storeWith(context: ContextOf): AnyDefinition {
  const on = { SET: (_: Fields, { fields }: { fields: Fields }) => fields }
  return defineStore({ type: 'order', version: '1', store: { context, on } as never })
}

/** The ways in which a function may hide its fields. `more` has those that an edit adds. */
const HIDING = {
  parses: more => input => ({ cents: schema.parse(input).cents, ...more }),
  'parses and spreads': more => input => ({ ...schema.parse(input), ...more }),
  'parses strictly': more => input => ({
    ...z.strictObject({ cents: z.int() }).parse({ cents: input.cents }),
    ...more,
  }),
  'uses Temporal': more => input =>
    Temporal.PlainDate.from(input.day as string) && { cents: input.cents, ...more },
  branches: more => input => (input.kind === 'gift' ? { cents: input.cents, ...more } : { cents: 0 }),
  'branches on a size': more => input => (Number(input.cents) > 100 ? { cents: input.cents, ...more } : {}),
} satisfies Record<string, (more: object) => ContextOf>
const parsing = (more: object = {}, options?: object) => orderWith(HIDING.parses(more), options)

/** Sends an event, and returns the actor's context, or the reason why it is suspended. */
async function set(site: Deploys, fields: object = {}, key = 'k') {
  await site.actor(key).send({ type: 'SET', fields }, { id: site.id })
  return site.suspension(`order/${key}`) || (await site.state(key)).context
}

async function started(t: TestContext, definition: AnyDefinition, format = 14) {
  const site = new Deploys(t)
  site.format = format
  await site.deploy(definition)
  await site.actor('k').start(INPUT, { id: site.id })
  await set(site, { cents: 800 })
  return site
}

test('the load of an edited actor reads its start once, and compares its fields once', async t => {
  const site = await started(t, parsing())
  const { record } = site.runtime.engine.shard.journal.read('order/k')!
  const context = t.mock.fn(HIDING.parses({ fee: 5 }))
  await site.deploy(orderWith(context))
  const { shard, bindings } = site.runtime.engine
  const entries = t.mock.method(shard.journal, 'entries')
  context.mock.resetCalls()
  assert.notEqual(loadActor(record, shard.journal, bindings).binding.upgrade, undefined)
  assert.equal(entries.mock.callCount(), 1)
  // Two calls show the fields, two look for a default behind the new field, and three give its value.
  assert.equal(context.mock.callCount(), 7)
})

for (const [how, contextWith] of Object.entries(HIDING))
  test(`if the function ${how}, an added field arrives once, and the past stays readable`, async t => {
    const site = await started(t, orderWith(contextWith({})))
    assert.deepEqual(site.strict().replayedDifferently, [])
    const edited = orderWith(contextWith({ fee: 5 }))
    await site.deploy(edited)
    assert.deepEqual(await set(site), { cents: 800, fee: 5 })
    await site.deploy(edited)
    await set(site)
    // The start, three events, and one upgrade.
    assert.equal((await site.state('k')).seq, 5)
    assert.deepEqual((await site.actor('k').getSnapshot({ atSeq: 2 }))?.context, { cents: 800 })
    assert.deepEqual(site.differences(), [])
  })

test('a renamed field with data suspends the actor, as verify has said', async t => {
  const site = await started(t, parsing({ balance: 0 }))
  await set(site, { balance: 50 })
  const renamed = parsing({ points: 0 })
  assert.match(
    site.waiting(renamed).differences[0]!.what,
    /'balance', which may have been renamed to 'points'/,
  )
  assert.match(site.differences(renamed)[0]!, /may have been renamed/)
  await site.deploy(renamed)
  assert.match(await set(site), /may have been renamed/)
})

test('a renamed field whose data came from the input suspends the actor', async t => {
  const site = await started(
    t,
    orderWith(input => ({ day: input.day, ...schema.parse(input) })),
  )
  await site.deploy(orderWith(input => ({ date: input.date, ...schema.parse(input) })))
  assert.match(await set(site), /'day', which may have been renamed to 'date'/)
})

test('an actor is suspended if the function no longer takes its input', async t => {
  const site = await started(t, parsing())
  const stricter = orderWith(input => z.object({ region: z.string() }).parse(input))
  assert.match(site.waiting(stricter).differences[0]!.what, /now throws on its input/)
})

test('an actor continues after its row has left a table, unless a field may be new', async t => {
  const prices: Record<string, { cents: number }> = { gift: { cents: 500 } }
  const priced = () => machineWith(({ input }) => ({ cents: prices[String(input.kind)]!.cents }))
  const site = await started(t, priced())
  delete prices.gift
  assert.deepEqual(site.waiting(priced()).differences, [])
  await site.deploy(priced())
  assert.deepEqual(await set(site), { cents: 800 })
  await site.deploy(machineWith(({ input }) => ({ cents: prices[String(input.kind)]!.cents, fee: 5 })))
  assert.match(await set(site), /throws on its input \(TypeError: Cannot read properties of undefined/)
})

test('a field that the actor has deleted does not come back with an edit', async t => {
  const site = await started(t, storeWith(HIDING.parses({ coupon: 10 })))
  await site.deploy(storeWith(HIDING.parses({ coupon: 10, fee: 5 })))
  assert.deepEqual((await site.state('k')).context, { cents: 800, fee: 5 })
})

test('the edit that makes a function throw on a stand-in adds its fields, and no keys of a table', async t => {
  const pending = (input: Fields) => ({ pending: { [String(input.kind)]: true } })
  const site = await started(
    t,
    orderWith(input => ({ cents: input.cents, ...pending(input) })),
  )
  await set(site, { pending: {} })
  await site.deploy(orderWith(input => ({ ...schema.parse(input), ...pending(input), fee: 5 })))
  assert.deepEqual(await set(site), { cents: 800, pending: {}, fee: 5 })
})

test("the edit that makes a store's function branch adds the fields of the actor's branch, and the shown ones", async t => {
  const site = await started(
    t,
    storeWith(input => ({ cents: input.cents })),
  )
  const gift = (input: Fields) => (input.kind === 'gift' ? { note: '' } : {})
  await site.deploy(storeWith(input => ({ cents: input.cents, day: input.day, ...gift(input) })))
  assert.deepEqual((await site.state('k')).context, { cents: 800, day: INPUT.day, note: '' })
})

test("the keys of an older version's input are no fields, although the new version spreads its input", async t => {
  const site = await started(
    t,
    orderWith(input => input),
  )
  const v2 = { version: '2', migrate: () => ({ context: { cents: 800 } }) }
  await site.deploy(orderWith(input => ({ ...input }), v2))
  await site.actor('k').upgrade({ id: site.id })
  await site.deploy(orderWith(input => ({ ...input, ...schema.parse(input) }), v2))
  assert.deepEqual(await set(site), { cents: 800 })
})

test('a default is filled in only if the function names it', async t => {
  const withFee = schema.extend({ fee: z.int().default(50) })
  const site = await started(
    t,
    orderWith(input => schema.parse(input)),
  )
  for (const spreading of [
    orderWith(input => withFee.parse(input)),
    orderWith(input => ({ ...withFee.parse(input) })),
  ]) {
    await site.deploy(spreading)
    assert.deepEqual(await set(site), { cents: 800 })
  }
  await site.deploy(machineWith(({ input }) => ({ cents: input.cents, fee: withFee.parse(input).fee })))
  assert.deepEqual(await set(site), { cents: 800, fee: 50 })
})

test("the defaults of the definition's schema arrive by name, and not through a spread", async t => {
  const site = await started(t, parsing({}, { input: schema }))
  const input = schema.extend({ fee: z.int().default(50), due: z.string().default('2026-01-01') })
  const context: ContextOf = given => ({ ...given, year: Temporal.PlainDate.from(given.due as string).year })
  await site.deploy(orderWith(context, { input }))
  assert.deepEqual(await set(site), { cents: 800, year: 2026 })
})

test('an actor from before format 14 gets no field of an earlier edit, and gets those of later ones', async t => {
  const site = await started(t, parsing(), 13)
  await site.deploy(parsing({ fee: 5 }))
  assert.deepEqual(await set(site), { cents: 800 })
  assert.equal(site.runtime.engine.shard.journal.read('order/k')?.record.ownFields, undefined)
  site.format = 14
  await site.actor('other').start(INPUT, { id: site.id })
  // The actor gets no command under this build, and only the deploy pass visits it.
  await site.deploy(parsing({ fee: 5 }))
  await site.runtime.advance('1m')
  await site.deploy(parsing({ fee: 5, tax: 1 }))
  assert.deepEqual(await set(site), { cents: 800, tax: 1 })
})

test('an edit that 2.0 has missed, because it made the function throw, gives no field either', async t => {
  // Release 2.0 has stored the fields of the first build, and nothing of the second.
  const first = orderWith(input => ({ cents: input.cents }))
  const fields = () => ({ '': first[behavior].fields!()!['']! })
  const site = await started(t, { ...first, [behavior]: { ...first[behavior], fields } })
  await site.deploy(parsing({ fee: 5 }))
  assert.deepEqual(await set(site), { cents: 800 })
})

test('a fork, a reset and an actor with a pruned history get the added field', async t => {
  const options = { keep: { entries: 4 }, snapshotEvery: 2 }
  const site = await started(t, parsing({}, options))
  await site.actor('k').fork('f', { id: site.id })
  await site.actor('k').fork('pruned', { id: site.id })
  for (let count = 0; count < 200; count++) await set(site, {}, 'pruned')
  await site.runtime.advance('2d')
  assert.notEqual(site.runtime.engine.shard.journal.entries('order/pruned', 0, 1)[0]?.seq, 1)
  await site.deploy(parsing({ fee: 5 }, options))
  for (const key of ['f', 'pruned']) assert.deepEqual(await set(site, {}, key), { cents: 800, fee: 5 })
  await set(site, { cents: 700 })
  await site.actor('k').reset({ toSeq: 2, reason: 'a test', acceptInferred: true, id: site.id })
  assert.deepEqual(await set(site), { cents: 800, fee: 5 })
})

test('a history does not show the copy of the input', async t => {
  const site = await started(t, parsing({}, { keep: { entries: 4 } }))
  assert.deepEqual(
    site.runtime.engine.shard.journal.entries('order/k', 0, 1)[0]?.ownFields?.start?.input,
    INPUT,
  )
  assert.doesNotMatch(JSON.stringify(await site.actor('k').history()), /ownFields/)
})

test('a schema with a transform gives the defaults that JSON describes, and no others', async t => {
  const fields = { cents: z.int(), day: z.iso.date().transform(text => new Date(text)) }
  const named = (more: object, name: string) =>
    orderWith(input => ({ cents: input.cents, [name]: input[name] }), {
      input: z.object({ ...fields, ...more }),
    })
  const site = await started(
    t,
    orderWith(input => ({ cents: input.cents }), { input: z.object(fields) }),
  )
  const uncertain = [z.array(z.date()).default([new Date(5)]), z.int().default(() => Date.now())]
  for (const extra of uncertain)
    assert.match(site.waiting(named({ extra }, 'extra')).differences[0]!.what, /cannot be computed/)
  await site.deploy(named({ fee: z.int().nullable().default(7) }, 'fee'))
  assert.deepEqual(await set(site), { cents: 800, fee: 7 })
})

for (const [how, contextWith] of Object.entries({
  shown:
    (more: object): ContextOf =>
    input => ({ cents: input.cents, ...more }),
  hidden: HIDING.parses,
}))
  test(`an upgrade is refused if migrate omits a ${how} field, as its preview says`, async t => {
    const site = await started(t, orderWith(contextWith({})))
    const v2 = (more: object) =>
      orderWith(contextWith({ fee: 5, note: undefined }), {
        version: '2',
        migrate: (old: { context: object }) => ({ context: { ...old.context, ...more } }),
      })
    await site.deploy(v2({}))
    const preview = await site.runtime.engine.api.previewUpgrade({ address: 'order/k' })
    assert.match(preview.problem ?? '', /migrate returned a context without 'fee'\./)
    await assert.rejects(site.actor('k').upgrade({ id: site.id }), /without 'fee'/)
    await site.deploy(v2({ fee: undefined }))
    await site.actor('k').upgrade({ id: site.id })
    await site.deploy(v2({ fee: undefined }))
    assert.deepEqual(await set(site), { cents: 800, fee: undefined })
    assert.deepEqual(site.differences(), [])
  })

test('an upgrade is refused if migrate omits an inner field that the old version did not have', async t => {
  const site = await started(
    t,
    orderWith(() => ({ cents: 0, price: { net: 1, coupon: 1 } })),
  )
  await set(site, { price: { net: 1 } })
  const migrate = (old: { context: object }) => ({ context: old.context })
  await site.deploy(
    orderWith(() => ({ cents: 0, price: { net: 1, coupon: 1, tax: 1 } }), { version: '2', migrate }),
  )
  await assert.rejects(site.actor('k').upgrade({ id: site.id }), /without 'price\.tax'\./)
})

test('an upgrade is refused if migrate copies a field that its idle actor has missed', async t => {
  const site = await started(
    t,
    orderWith(() => ({ cents: 0 })),
  )
  const context = () => ({ cents: 0, fee: 5 })
  await site.deploy(orderWith(context))
  const v2 = (fallback?: number) =>
    orderWith(context, {
      version: '2',
      migrate: ({ context: old }: { context: Fields }) => ({
        context: { cents: old.cents, fee: old.fee ?? fallback },
      }),
    })
  await site.deploy(v2())
  await assert.rejects(site.actor('k').upgrade({ id: site.id }), /without 'fee'\. An edit has added a field/)
  await site.deploy(v2(5))
  await site.actor('k').upgrade({ id: site.id })
  assert.deepEqual(await set(site), { cents: 800, fee: 5 })
})
