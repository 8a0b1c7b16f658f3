/** What a waiting machine misses by an edit, and `upgrade({ begin: true })`. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, createMachine, fromPromise, raise } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { Deploys, HOUR_MS, orderWith } from '#test/support/edited-code.ts'

const MAIL = { invoke: { src: 'mail', input: 'mail' } }

/** Starts the order `k` with that state `open`. */
async function waitingIn(t: TestContext, first: object = {}) {
  const site = new Deploys(t)
  const calls: unknown[] = []
  const mail = fromPromise(async ({ input }) => {
    if (calls.push(input) === 1 && input === 'flaky') throw new Error('down')
  })
  const build = (open: object, options = {}) =>
    orderWith({
      open,
      options,
      actors: { mail, post: mail },
      on: { AGAIN: { target: 'open', reenter: true } },
    })
  const edit = async (open: object) => {
    await site.deploy(build(open))
    await site.send('k', 'TOUCH')
  }
  const begin = async () => {
    await site.actor('k').upgrade({ begin: true, id: site.id })
    await site.runtime.advance(0)
  }
  const missed = (open?: object) =>
    site
      .waiting(open && build(open))
      .missed.map(({ what }) => what)
      .join('\n')
  await edit(first)
  return { site, calls, build, edit, begin, missed }
}

test('an added invoke is listed, named for each actor, and begun once by a batch', async t => {
  const { site, calls, build, edit } = await waitingIn(t)
  for (const key of ['l', 'm']) await site.send(key)
  await edit(MAIL)
  await site.send('l', 'TOUCH')
  assert.equal(
    (await site.problems()).filter(line => /'invoke' of the state 'open' has not/.test(line)).length,
    3,
  )
  assert.deepEqual(
    site.waiting().missed.map(({ actor }) => actor),
    ['order/k', 'order/l', 'order/m'],
  )
  assert.equal(calls.length, 0)
  for (const id of ['first', 'second']) {
    const batch = await site.runtime.batch(id, build(MAIL), {}, { upgrade: { begin: true } })
    await site.runtime.advance(0)
    assert.equal((await batch.output()).applied, 3)
    assert.equal(calls.length, 3)
  }
  assert.deepEqual([site.waiting().missed, await site.problems()], [[], []])
})

test('a mark ends when its state is left or entered again, and comes back with a reset', async t => {
  for (const type of ['PAY', 'AGAIN']) {
    const { site, calls, edit, begin, missed } = await waitingIn(t)
    await edit(MAIL)
    const { seq } = await site.state('k')
    await site.send('k', type)
    assert.equal(missed(), '')
    await begin()
    assert.equal(calls.length, type === 'PAY' ? 0 : 1)
    await site.actor('k').reset({ toSeq: seq, reason: 'a test', id: site.id, rerun: true })
    assert.match(missed(), /has not begun/)
  }
})

test('work that may have run is named, and never begun', async t => {
  const inserted = { invoke: [{ src: 'mail', input: 'other' }, MAIL.invoke] }
  for (const edits of [[{}, MAIL], [{ invoke: { src: 'post' } }], [inserted]]) {
    const { calls, edit, begin, missed } = await waitingIn(t, MAIL)
    for (const open of edits) await edit(open)
    await begin()
    assert.deepEqual(calls, ['mail'])
    assert.match(missed(), /cannot be told from one that has run/)
  }
})

test('an invoke begins in the position of one that has ended', async t => {
  const { calls, edit, begin } = await waitingIn(t, MAIL)
  await edit({ invoke: [{ src: 'post', input: 'post' }, MAIL.invoke] })
  await begin()
  assert.deepEqual(calls, ['mail', 'post'])
})

test('a mark follows its work into a new version', async t => {
  for (const isAtOnce of [true, false]) {
    const { site, calls, build, edit, begin } = await waitingIn(t)
    await edit(MAIL)
    const options = {
      version: '2',
      previous: [build(MAIL)],
      migrate: (old: { context: object }) => ({ context: old.context }),
    }
    await site.deploy(build({ invoke: { ...MAIL.invoke, id: 'receipt' } }, options))
    if (!isAtOnce) await site.actor('k').upgrade({ id: site.id })
    await site.runtime.advance(0)
    assert.equal(calls.length, 0)
    await begin()
    assert.deepEqual([calls, (await site.state('k')).version, site.differences()], [['mail'], '2', []])
  }
})

test('begun work that fails its actor can be retried', async t => {
  const { site, build, edit, begin } = await waitingIn(t)
  const open = { invoke: { src: 'mail', input: 'flaky', onDone: 'paid' } }
  await edit(open)
  await begin()
  assert.equal((await site.state('k')).status, 'error')
  await site.runtime.batch('retry', build(open), { status: 'error' }, { retry: true })
  await site.runtime.advance(0)
  assert.equal((await site.state('k')).value, 'paid')
})

test('`begin` takes `always` and no wildcard, and begins nothing in the state that it leaves', async t => {
  const { site, calls, build, begin } = await waitingIn(t)
  await site.deploy(build({ ...MAIL, on: { '*': 'expired' }, always: 'paid' }))
  await begin()
  assert.deepEqual([(await site.state('k')).value, calls], ['paid', []])
})

test('a child begins its work without its parent', async t => {
  const { site, calls, build } = await waitingIn(t)
  const parentOf = (open: object) =>
    defineMachine({
      version: '1',
      machine: createMachine({
        id: 'cart',
        invoke: { id: 'part', src: build(open).machine },
      }) as AnyStateMachine,
    })
  await site.deploy(parentOf({}))
  await site.send('k')
  await site.deploy(parentOf(MAIL))
  const child = site.actor('k').child(build(MAIL), 'part')
  await assert.rejects(child.upgrade(), /a root actor/)
  await child.upgrade({ begin: true, id: site.id })
  await site.runtime.advance(0)
  assert.deepEqual(calls, ['mail'])
})

test('what cannot be marked is named too', async t => {
  const later = (type: string) => raise({ type }, { delay: HOUR_MS })
  const open = { entry: later('DUE'), on: { DUE: 'expired' } }
  const { missed } = await waitingIn(t, open)
  assert.equal(missed({ ...open, tags: 'harmless' }), '')
  assert.match(missed({ ...open, always: 'paid' }), /an 'always' of the state 'open'/)
  assert.match(missed({ ...open, on: {} }), /'DUE' is on its way, but is no longer taken/)
  assert.match(missed({ ...open, entry: [open.entry, later('PAY')] }), /^the new delayed event 'PAY' [^\n]*$/)
  assert.match(
    missed({ ...open, initial: 'new', states: { new: { entry() {} } } }),
    /'open.new' is new, .* without its entry/,
  )
})

test('`why` and `begin` fit an actor as its next command would', async t => {
  const { site, build, begin } = await waitingIn(t)
  const why = async () => JSON.stringify(await site.runtime.engine.api.why({ address: 'order/k' }))
  await site.deploy(build({ on: { HOLD: 'paid' } }))
  assert.match(await why(), /HOLD/)
  await site.deploy(build({ after: {} }))
  assert.match(await why(), /is suspended until its code is fixed/)
  await assert.rejects(begin(), /does not fit/)
})
