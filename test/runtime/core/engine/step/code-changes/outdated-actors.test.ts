import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign } from 'xstate'
import { activity, connect, createRuntime } from '#runtime/index.ts'
import { Deploys, flakyCharge, HOUR_MS, type OrderEdit, orderWith } from '#test/support/edited-code.ts'

const REVIEW = { on: { HOLD: 'review' }, states: { review: { on: { OK: 'paid' } } } }
const migrating = { version: '2', migrate: ({ context }: { context: object }) => ({ context }) }
const after = (hours: number, target = 'expired') => ({ open: { after: { [hours * HOUR_MS]: target } } })

test('an edit is one entry; states before it can be read but not restored, and readers go on from it', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith())
  await site.send('o', 'X')
  await site.deploy(orderWith(REVIEW))
  const order = site.actor('o')
  assert.equal((await site.state('o')).seq, 2)
  await order.send({ type: 'HOLD' }, { id: site.id })
  await site.send('o', 'OK')
  const entries = site.runtime.engine.shard.journal.entries('order/o', 0, 9)
  const kinds = entries.map(({ command }) =>
    command.kind === 'operator' ? command.order.type : command.kind,
  )
  assert.deepEqual(kinds, ['start', 'message', 'upgrade', 'message', 'message'])
  assert.equal((await order.getSnapshot({ atSeq: 2 }))?.value, 'open')
  await assert.rejects(order.reset({ toSeq: 2, reason: 'a test' }), { code: 'Unavailable' })
  const values = []
  for await (const { snapshot } of site.runtime.engine.service.states('order/o', 1))
    values.push(snapshot.value)
  assert.deepEqual(values, ['open', 'review', 'paid'])
  await order.reset({ toSeq: 3, reason: 'a test', id: site.id })
  await site.runtime.advance('10h')
  assert.equal((await site.state('o')).value, 'expired')
  assert.deepEqual(site.differences(), [])
})

const charging = (invoke: object): OrderEdit => ({ states: { charging: { invoke } } })
const inline = { src: flakyCharge(), onDone: 'paid' }
const note = (text: string) => assign({ notes: ({ context }) => [...context.notes, text] })
const reminders = (hours: readonly number[], actions: readonly unknown[]): OrderEdit => ({
  context: { notes: [] },
  on: { OK: 'paid' },
  actions: { first: note('first'), second: note('second') },
  open: { after: Object.fromEntries(hours.map((hour, at) => [hour * HOUR_MS, { actions: actions[at] }])) },
})
const unnamed = [note('first'), note('second')]
const remembering = (state: string, history = 'last'): OrderEdit => ({
  on: { HOLD: 'review' },
  open: {
    initial: 'new',
    states: { new: { on: { NEXT: state } }, [state]: {}, [history]: { type: 'history' } },
  },
  states: { review: { on: { OK: 'paid', BACK: `open.${history}` } } },
})
const regions = (more: object): OrderEdit => ({
  on: { OK: 'paid' },
  open: { type: 'parallel', states: { packing: {}, ...more } },
})
const UNFIT: readonly (readonly [string, OrderEdit, OrderEdit, string, RegExp])[] = [
  ['a removed state', REVIEW, {}, 'HOLD', /review/],
  ['a state that became final', REVIEW, { states: { review: { type: 'final' } } }, 'HOLD', /final now/],
  ['a timer without its after', after(1, 'paid'), after(5), 'X', /timer .* is running/],
  ['a removed after', after(1, 'paid'), { open: { after: {} } }, 'X', /timer .* is running/],
  [
    'a delay that went to a similar after',
    reminders([1, 2], unnamed),
    reminders([2, 3], unnamed),
    'X',
    /cannot be told/,
  ],
  [
    'a renamed state in a history',
    remembering('a'),
    remembering('b'),
    'NEXT HOLD',
    /remembers 'order.open.a'/,
  ],
  ['a renamed history state', remembering('a'), remembering('a', 'recent'), 'NEXT HOLD', /was renamed/],
  [
    'a new region with an invoke',
    regions({}),
    regions({ b: { invoke: { src: 'charge' } } }),
    'X',
    /'invoke' would not/,
  ],
  ['a new region with an after', regions({}), regions({ b: { after: { 5: {} } } }), 'X', /'after' would not/],
  [
    'a new id above an inline invoke',
    charging(inline),
    { ...charging(inline), id: 'new' },
    'PAY',
    /in progress/,
  ],
  ['a removed invoke', {}, charging([]), 'PAY', /'charge' is in progress/],
  [
    'an inline invoke that has lost its index',
    charging(inline),
    charging([{ src: flakyCharge() }, inline]),
    'PAY',
    /cannot be told/,
  ],
  ['a call that became once', {}, { policy: { once: true, retry: {} } }, 'PAY', /'once'/],
  ['a missing version', {}, { options: { version: '2' } }, 'PAY', /order@1, which is missing/],
]

for (const [name, before, edit, event, reason] of UNFIT)
  test(`${name} suspends the actor, and a rollback resumes it with its commands`, async t => {
    const site = new Deploys(t)
    await site.deploy(orderWith(before))
    await site.send('o', ...event.split(' '))
    assert.match(site.differences(orderWith(edit)).join(), reason)
    await site.deploy(orderWith(edit))
    await site.actor('o').send({ type: 'OK' }, { id: site.id })
    await site.runtime.advance('2h')
    await site.runtime.crash()
    await assert.rejects(site.actor('o').ask({ type: 'X' }, { id: site.id }), { code: 'Unavailable' })
    assert.match(site.suspension('order/o'), reason)
    await site.deploy(orderWith(before))
    await site.runtime.advance('1h')
    assert.equal((await site.state('o')).value, 'paid')
    assert.deepEqual(site.differences(), [])
  })

const nested = (inner: object, outer: object): OrderEdit => ({
  open: { initial: 'a', states: { a: inner }, ...outer },
})
const MOVED: Readonly<Record<string, readonly [OrderEdit, OrderEdit]>> = {
  'their states gain ids': [
    {},
    { open: { id: 'a' }, states: { charging: { id: 'b', invoke: { src: 'charge', onDone: 'paid' } } } },
  ],
  'the id of the machine changes': [{}, { id: 'new' }],
  'an after moves to the parent': [nested(after(10, '#order.expired').open, { after: {} }), nested({}, {})],
  'an after is turned on again': [{ open: { after: { [10 * HOUR_MS]: {} } } }, {}],
}

for (const [name, [before, edit]] of Object.entries(MOVED))
  test(`timers and calls go on when ${name}`, async t => {
    const site = new Deploys(t)
    await site.deploy(orderWith(before))
    await site.send('o')
    await site.send('busy', 'PAY')
    await site.deploy(orderWith(edit))
    await site.runtime.advance('10h')
    assert.deepEqual([(await site.state('o')).value, (await site.state('busy')).value], ['expired', 'paid'])
  })

test('a history state keeps its memory when the id of the machine changes', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith(remembering('a')))
  await site.send('o', 'NEXT', 'HOLD')
  await site.deploy(orderWith({ ...remembering('a'), id: 'new' }))
  await site.send('o', 'BACK')
  assert.deepEqual((await site.state('o')).value, { open: 'a' })
})

for (const options of [{}, migrating])
  test(`each reminder runs once when ${options === migrating ? 'an upgrade' : 'an edit'} gives one the delay of another`, async t => {
    const site = new Deploys(t)
    const [names, keys] = [
      ['first', 'second'],
      ['reminded', 'new'],
    ]
    await site.deploy(orderWith(reminders([1, 2], names)))
    await site.send('reminded')
    await site.runtime.advance('1h')
    await site.send('new')
    await site.deploy(orderWith({ ...reminders([2, 3], names), options }))
    if (options === migrating) for (const key of keys) await site.actor(key).upgrade({ id: site.id })
    await site.runtime.advance('4h')
    for (const key of keys) assert.deepEqual((await site.state(key)).context.notes, names)
  })

test('an actor that does not fit can be terminated and erased', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith(REVIEW))
  for (const key of ['a', 'b']) await site.send(key, 'HOLD')
  await site.deploy(orderWith())
  await site.send('a', 'OK')
  await site.actor('a').terminate('a test')
  await site.runtime.engine.api.erase({ address: 'order/b' })
  assert.deepEqual([(await site.state('a')).status, await site.state('b')], ['stopped', undefined])
})

test('migrate needs no old definition; work goes on, and a changed delay counts from the entry into its state', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith())
  await site.send('o')
  await site.runtime.advance('4h')
  await site.deploy(orderWith(after(20)))
  await site.send('o', 'X')
  await site.send('busy', 'PAY')
  await site.deploy(orderWith({ ...after(6), options: migrating }))
  for (const key of ['o', 'busy']) await site.actor(key).upgrade({ id: site.id })
  await site.runtime.advance(2 * HOUR_MS - 1)
  assert.deepEqual([(await site.state('o')).value, (await site.state('busy')).value], ['open', 'paid'])
  await site.runtime.advance(1)
  assert.equal((await site.state('o')).value, 'expired')
  assert.deepEqual(site.differences(), [])
})

test('a definition without a version runs the actors from before an edit', async t => {
  const site = new Deploys(t)
  const options = { version: undefined }
  await site.deploy(orderWith({ options }))
  await site.send('o')
  await site.deploy(orderWith({ ...REVIEW, options }))
  await site.send('o', 'HOLD')
  assert.equal((await site.state('o')).value, 'review')
})

test('a takeover may edit a machine under its clients, but not strand an actor', async t => {
  const { path } = new Deploys(t)
  const logger = { warn() {}, error() {} }
  const take = (edit: OrderEdit) => createRuntime({ actors: [orderWith(edit)], path, ifHeld: 'take', logger })
  const old = orderWith()
  await using first = await createRuntime({ actors: [old], path, ifHeld: 'take', logger })
  await first.actor(old, 'o').start(undefined)
  await assert.rejects(take({ options: { version: '2' } }), /order\/o: it runs order@1, which is missing/)
  await using _ = await take(REVIEW)
  await using client = await connect({ actors: [old], path })
  assert.ok((await client.actor(old, 'o').ask({ type: 'HOLD' })).snapshot.matches('review'))
  await assert.rejects(take({}), /order\/o: it does not fit the edited order@1/)
})

test('an actor that has failed before an edit, or just after it, is retried under its key', async t => {
  const site = new Deploys(t)
  const keys = new Set<string>()
  let isDown = true
  const charge = activity(
    async ({ idempotencyKey }) => {
      keys.add(idempotencyKey)
      if (isDown) throw new Error('down')
    },
    { retry: { attempts: 1 } },
  )
  await site.deploy(orderWith({ actors: { charge } }))
  await site.send('before', 'PAY')
  await site.send('after')
  await site.deploy(orderWith({ ...REVIEW, ...after(3), context: { notes: [] }, actors: { charge } }))
  await site.actor('after').send({ type: 'PAY' }, { id: site.id })
  await site.runtime.advance(0)
  isDown = false
  for (const key of ['before', 'after']) {
    assert.equal((await site.state(key)).status, 'error')
    await site.actor(key).retry({ resume: true })
    assert.deepEqual((await site.actor(key).waitFor('paid')).context.notes, [])
  }
  assert.equal(keys.size, 2)
  assert.deepEqual(site.differences(), [])
})

test('a state may gain child states or regions under its actors', async t => {
  const site = new Deploys(t)
  const inner = { initial: 'a', states: { a: { on: { X: 'b' } }, b: {} } }
  await site.deploy(orderWith())
  await site.send('o')
  await site.deploy(orderWith({ open: { type: 'parallel', states: { first: inner } } }))
  await site.send('o', 'X')
  await site.deploy(orderWith({ open: { type: 'parallel', states: { first: inner, second: inner } } }))
  await site.send('o', 'Y')
  assert.deepEqual((await site.state('o')).value, { open: { first: 'b', second: 'a' } })
  await site.runtime.advance('10h')
  assert.equal((await site.state('o')).value, 'expired')
  assert.deepEqual(site.differences(), [])
})
