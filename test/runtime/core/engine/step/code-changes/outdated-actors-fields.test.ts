/** Edits that add, drop or rename a field of an initial context. */

import assert from 'node:assert/strict'
// biome-ignore lint/style/noRestrictedImports: it is called within steps, which seed it
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, assign, createMachine } from 'xstate'
import { z } from 'zod'
import { behavior } from '#actors/model/definition.ts'
import { readHistory } from '#runtime/core/engine/verify/version-history.ts'
import { defineMachine, each } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

type Input = { cents: number; currency: string; isVip: boolean; address: { city: string } }

function orderWith(context: (input: Input) => object, options: object = {}) {
  const machine: AnyStateMachine = createMachine({
    id: 'order',
    context: ({ input }: { input: unknown }) => context(input as Input),
    on: { SET: { actions: assign(({ event }) => event.fields) } },
  })
  return defineMachine({ machine, version: '1', ...options })
}

type Order = ReturnType<typeof orderWith>
const empty = orderWith(() => ({}))

async function started(t: TestContext, definition: Order, snapshot?: never) {
  const site = new Deploys(t)
  await site.deploy(definition)
  await site.actor('k').start(snapshot ? undefined : { cents: 900 }, { id: site.id, snapshot })
  return site
}

/** The context after a deploy and an event, or why the actor is suspended. */
async function under(site: Deploys, definition: Order, fields = {}) {
  await site.deploy(definition)
  await site.actor('k').send({ type: 'SET', fields }, { id: site.id })
  return site.suspension('order/k') || (await site.state('k')).context
}

test('an added field is computed from the input and the time of the start', async t => {
  const site = await started(t, empty)
  const at = site.runtime.clock.now()
  await site.runtime.advance('1h')
  const edited = orderWith(({ cents, isVip }) => ({
    fee: cents / 100,
    at: Date.now(),
    ...(isVip && { lounge: true }),
  }))
  assert.deepEqual(await under(site, edited), { fee: 9, at })
  assert.deepEqual(site.logged, [])
})

test('it follows from a random id of the start, but does not repeat it', async t => {
  const site = await started(
    t,
    orderWith(() => ({ id: randomUUID() })),
  )
  const linked = (id: string) => ({ id, url: `/${id}` })
  const { id, url } = await under(
    site,
    orderWith(() => linked(randomUUID())),
  )
  assert.equal(url, `/${id}`)
  const { token } = await under(
    site,
    orderWith(() => ({ token: randomUUID(), ...linked(randomUUID()) })),
  )
  assert.ok(token.length === 36 && token !== id)
})

test("it gets a schema's new default, and the stored input is not converted again", async t => {
  const input = z.object({ cents: z.number().transform(units => units * 100) })
  const site = await started(
    t,
    orderWith(() => ({}), { input }),
  )
  const priced = (currency: z.ZodType) =>
    orderWith(({ cents, currency }) => ({ price: `${cents} ${currency}` }), {
      input: input.extend({ currency }),
    })
  assert.match(site.waiting(priced(z.string())).differences[0]!.what, /'price' .* cannot be computed/)
  assert.deepEqual(await under(site, priced(z.string().default('EUR'))), { price: '90000 EUR' })
})

test('a field that the stored input lacks suspends the actor', async t => {
  const site = await started(t, empty)
  assert.match(
    await under(
      site,
      orderWith(({ address }) => ({ city: address.city })),
    ),
    /'city' .* cannot be computed/,
  )
  assert.equal(site.waiting(orderWith(({ currency }) => ({ rate: Number(currency) }))).differences.length, 1)
})

test('without an input only constants are filled in', async t => {
  const site = await started(t, empty, empty.machine.resolveState({ value: {}, context: {} }) as never)
  const computed: ((input: Input) => unknown)[] = [
    input => input.cents,
    input => (input.isVip ? 10 : 0),
    input => input.cents > 500,
    input => input.currency === 'EUR',
    input => (input.address.city.trim() === 'Oslo' ? 25 : 19),
    input => ({ ...input.address }),
    () => Date.now(),
  ]
  for (const compute of computed)
    assert.equal(
      site.waiting(orderWith(input => ({ field: compute(input) }))).differences.length,
      1,
      String(compute),
    )
  assert.deepEqual(
    await under(
      site,
      orderWith(() => ({ tags: [], limits: { max: 3 } })),
    ),
    { tags: [], limits: { max: 3 } },
  )
})

test('a constant is filled in beside older fields that read the input, also edited ones', async t => {
  const before = orderWith(input => ({ old: input.currency === 'EUR' }))
  const site = await started(t, before, empty.machine.resolveState({ value: {}, context: {} }) as never)
  for (const old of [(input: Input) => input.currency === 'EUR', (input: Input) => input.address.city.trim()])
    assert.deepEqual(site.waiting(orderWith(input => ({ old: old(input), notes: 0 }))).differences, [])
})

test('a rename suspends, until a deploy has both fields or neither', async t => {
  const [before, after] = [orderWith(() => ({ balance: 0 })), orderWith(() => ({ points: 0 }))]
  for (const between of [empty, orderWith(() => ({ balance: 0, points: 0 }))]) {
    const site = await started(t, before)
    await under(site, before, { balance: 5_000 })
    await site.actor('idle').send({ type: 'SET', fields: { balance: 1 } }, { id: site.id, start: {} })
    assert.match(
      await under(site, after),
      /'balance', which may have been renamed to 'points' .*both fields, or with neither/,
    )
    await site.deploy(between)
    assert.deepEqual(await under(site, after), { balance: 5_000, points: 0 })
    assert.deepEqual(site.waiting().differences, [])
  }
})

test('the rollback of a rename does not bring a stale value back', async t => {
  const before = orderWith(() => ({ balance: 0 }))
  const site = await started(t, before)
  await under(
    site,
    orderWith(() => ({ cents: 0 })),
    { cents: 5_000 },
  )
  assert.match(await under(site, before), /'cents', which may have been renamed to 'balance'/)
})

test('the first build that shows its fields is the baseline', async t => {
  const site = await started(t, { ...empty, [behavior]: { ...empty[behavior], fields: undefined } })
  assert.deepEqual(await under(site, empty), {})
  assert.equal((await site.state('k')).seq, 2)
  const throwing = orderWith(input => ({ cents: z.number().parse(input.cents) }))
  assert.deepEqual(await under(site, throwing), { cents: 900 })
})

test('a context that was the input itself gets a new field', async t => {
  const site = await started(
    t,
    orderWith(input => input),
  )
  const edited = orderWith(input => ({ ...input, fee: input.cents / 100 }))
  assert.deepEqual(await under(site, edited), { cents: 900, fee: 9 })
})

test('a new field that is spawned suspends the actor, and its input is not blamed', async t => {
  const site = await started(t, empty)
  for (const wrap of [(child: unknown) => child, (child: unknown) => [{ child }]]) {
    const machine = createMachine(
      { id: 'order', context: ({ spawn }) => ({ helper: wrap(spawn('helper')) }) },
      { actors: { helper: createMachine({}) } },
    )
    assert.match(
      await under(
        site,
        orderWith(() => ({}), { machine }),
      ),
      /'helper' of its context needs 'spawn'/,
    )
  }
})

test('the input of an older version gives no field', async t => {
  const site = await started(t, empty)
  const next = { version: '2', previous: [empty], migrate: () => ({ context: {} }) }
  await site.deploy(orderWith(() => ({}), next))
  await site.actor('k').upgrade({ id: site.id })
  assert.match(
    await under(
      site,
      orderWith(({ cents }) => ({ cents }), next),
    ),
    /cannot be computed/,
  )
})

test('a library that keeps its first random value gives other ids after a restart', async t => {
  const site = new Deploys(t)
  const ids = new Set<string>()
  for (const key of ['a', 'b']) {
    let prefix: string | undefined
    let count = 0
    await site.deploy(
      orderWith(() => {
        prefix ??= randomUUID()
        return { id: `${prefix}-${count++}` }
      }),
    )
    await site.send(key)
    ids.add((await site.state(key)).context.id)
  }
  assert.equal(ids.size, 2)
})

test('an initial value that differs in each process does not grow the history for ever', async t => {
  const site = await started(t, empty, empty.machine.resolveState({ value: {}, context: {} }) as never)
  const lengths: number[] = []
  for (let host = 0; host < 6; host++) {
    await site.deploy(orderWith(() => ({ host })))
    lengths.push(readHistory(site.runtime.engine.shard.journal, empty).length)
  }
  assert.deepEqual(lengths, [2, 3, 4, 5, 5, 5])
  assert.deepEqual((await site.state('k')).context, { host: 5 })
})

test('a loop that would not end on a stand-in does not hold up the start', async t => {
  let turns = 0
  const site = await started(
    t,
    orderWith(({ cents }) => {
      let limit = 1
      while (limit < 1_000 && ++turns < 1_000_000) limit *= cents
      return { limit }
    }),
  )
  assert.deepEqual((await site.state('k')).context, { limit: 810_000 })
})

test('the search for constants builds no huge context', async t => {
  const site = await started(t, empty, empty.machine.resolveState({ value: {}, context: {} }) as never)
  let cells = 0
  const edited = orderWith(({ cents: size }) => {
    for (let row = 0; row < size; row++) cells += size
    return { moves: 0 }
  })
  assert.deepEqual(await under(site, edited), { moves: 0 })
  assert.ok(cells < 100_000_000, `${cells} cells`)
})

test('the items of an `each` get their fields too', async t => {
  const parentOf = (item: Order) =>
    defineMachine({
      version: '1',
      machine: createMachine({
        id: 'order',
        invoke: { id: 'all', src: each(item.machine), input: [{ cents: 1 }] },
      }) as AnyStateMachine,
    })
  const site = await started(t, parentOf(empty))
  await site.runtime.advance(0)
  const { differences } = site.waiting(parentOf(orderWith(({ address }) => ({ city: address.city }))))
  assert.match(differences[0]!.actor, /^order\/k\/all\//)
})

const paidAs = (paid: unknown) => orderWith(() => ({ sellers: { paid } }))

test('a list whose field is now an object suspends its actor, until the edit is undone', async t => {
  const site = await started(t, paidAs([]))
  const context = await under(site, paidAs([]), { sellers: { paid: ['ann'] } })
  assert.match(await under(site, paidAs({})), /'sellers.paid' .* holds a list, but now begins as an object/)
  assert.deepEqual(await under(site, paidAs([])), context)
})

test('other changes of shape are named, unless the stored value fits', async t => {
  for (const [was, held, is, named] of [
    [false, false, { at: 0 }, 1],
    [{}, { ann: true }, [], 1],
    [[], ['ann'], new Set(), 1],
    [false, { at: 5 }, { at: 0 }, 0],
    [null, null, { at: 0 }, 0],
    [[], undefined, {}, 0],
    [{}, { ann: true }, null, 0],
    [0, 'many', 5, 0],
  ] as const) {
    const site = await started(t, paidAs(was))
    const context = await under(site, paidAs(was), { sellers: { paid: held } })
    assert.equal(site.waiting(paidAs(is)).missed.length, named)
    assert.deepEqual(await under(site, paidAs(is)), context)
    // The deploy pass names the field, and so does the actor's upgrade.
    assert.equal(site.logged.filter(line => line.includes("'sellers.paid'")).length, 2 * named)
  }
})

test('a new field that the stored input leaves undefined is named', async t => {
  const site = await started(t, empty)
  const edited = orderWith(({ cents, currency, isVip }) => ({
    isVip,
    price: { cents, currency },
    receipt: undefined,
  }))
  assert.equal((await under(site, edited)).price.cents, 900)
  assert.deepEqual(
    [...new Set(site.logged.map(line => /new field '(.+?)' .* is undefined/.exec(line)?.[1]))],
    ['isVip', 'price.currency'],
  )
})

test("a field's default counts as its shape", async t => {
  const paidOr = (paid: unknown) =>
    orderWith(input => ({ price: input.cents.toFixed(), sellers: { paid: Object(input).paid ?? paid } }))
  const constant = orderWith(() => ({ price: '', sellers: { paid: [] } }))
  for (const before of [paidOr([]), constant]) {
    const site = await started(t, before)
    const context = await under(site, before, { sellers: { paid: ['ann'] } })
    assert.equal(site.waiting(paidOr({})).differences.length, 1)
    assert.match(await under(site, paidOr({})), /'sellers.paid' .* holds a list, but now begins as an object/)
    assert.deepEqual(await under(site, paidOr(['bob'])), context)
  }
})

test('the error for a new field says what the context function has thrown', async t => {
  const site = await started(t, empty)
  const edited = orderWith(({ address }) => ({ city: address.city }))
  assert.match(await under(site, edited), /the context function throws \(TypeError: .*'city'/)
})
