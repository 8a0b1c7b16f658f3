/** The rules of catching up, in virtual time. The test plays the input; test/integration/downtime has real ones. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, raise, sendTo, setup } from 'xstate'
import { HeapBudget } from '#actors/limits/heap-budget.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { Arrivals } from '#cluster/inbox/arrivals.ts'
import { MemoryInbox } from '#runtime/core/engine/index.ts'
import { MemberInbox } from '#runtime/hosts/member/shards/inbox.ts'
import { type AnyDefinition, activity, defineMachine, defineWorkflow, ref } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, crashFor, listeningLogger } from '#test/support/engine-fixture.ts'

const HOUR_MS = 3_600_000
const types = { events: {} as { type: 'PAID' } }

let hasBug = false

const auction = defineWorkflow({
  type: 'auction',
  types,
  *run({ receive }, ms: number) {
    const until = new Date(Date.now() + ms)
    let bids = 0
    while (yield* receive('PAID', { until })) {
      if (hasBug) throw new TypeError('a bug')
      bids++
    }
    return bids
  },
})

const forwarder = defineWorkflow({
  type: 'forwarder',
  types,
  *run({ receive, sendTo }, keys: string[]) {
    while (yield* receive('PAID')) for (const key of keys) sendTo(ref('auction', key), { type: 'PAID' })
  },
})

async function fixture(t: TestContext, more: AnyDefinition[] = [], limits = {}, format?: () => number) {
  const logger = listeningLogger()
  const rt = new VirtualTimeRuntime({
    actors: [auction, forwarder, ...more],
    limits,
    logger,
    inputs: ['outbox'],
    format,
  })
  t.after(() => rt.stop())
  const began = rt.clock.now()
  let ids = 0
  const report = (state: 'read' | 'behind' | 'interrupted' | 'stalled') => {
    rt.engine.shard.host.catchUp.report('outbox', state, rt.clock.now())
    return rt.advance(0)
  }
  /** Delivers a payment that was stored that long after the test began. */
  const stored = (target: string, afterMs: number) =>
    new Promise(respond => {
      const command = { kind: 'message', commandId: `p-${++ids}`, target, event: { type: 'PAID' } } as const
      const storedAt = began + afterMs
      rt.engine.shard.host.feed({
        command,
        bytes: 1,
        storedAt,
        isOfOutbox: true,
        wantsNoReply: true,
        respond,
      })
    })
  const bidsOf = async (key: string) => (await rt.actor(auction, key).getSnapshot())?.output
  await report('read')
  return { rt, report, stored, bidsOf, logged: logger.logged }
}

test('a loop gets the events that were in time, also across a second crash, and no late or direct one', async t => {
  const { rt, stored, bidsOf } = await fixture(t)
  for (const key of ['a', 'b']) await rt.actor(auction, key).start(HOUR_MS)
  await crashFor(rt, 2 * HOUR_MS)
  await stored('auction/a', 1)
  await rt.crash()
  for (const ms of [HOUR_MS - 1, HOUR_MS]) await stored('auction/a', ms)
  await rt
    .actor(auction, 'b')
    .send({ type: 'PAID' })
    .catch(() => {})
  assert.deepEqual([await bidsOf('a'), await bidsOf('b')], [2, 0])
  assertReplays(rt)
})

test('a direct event takes its turn during a backlog, but fires no deadline before what was read for its actor', async t => {
  const { rt, stored, bidsOf } = await fixture(t)
  for (const key of ['a', 'b', 'c']) await rt.actor(auction, key).start(HOUR_MS)
  await crashFor(rt, 2 * HOUR_MS)
  const backlog = [...'a'.repeat(50), 'b', 'a', 'b'].map(key => stored(`auction/${key}`, 1))
  const direct = ['c', 'b'].map(key => rt.actor(auction, key).send({ type: 'PAID' }))
  await Promise.allSettled([...backlog, ...direct])
  assert.deepEqual([await bidsOf('b'), await bidsOf('c')], [2, 0])
  for await (const { position } of rt.actor(auction, 'c').history()) assert.ok(position < 10)
  assertReplays(rt)
})

test("a client's late command waits for the messages of other shards that were in time, also for a child's deadline", async t => {
  const parent = defineWorkflow({
    type: 'parent',
    actors: {
      child: defineWorkflow({
        type: 'child',
        *run({ sleep }) {
          yield* sleep(HOUR_MS)
        },
      }),
    },
    *run({ child }) {
      yield* child()
    },
  })
  const { rt } = await fixture(t, [parent])
  const began = rt.clock.now()
  await rt.actor(auction, 'over').start(HOUR_MS)
  await rt.actor(auction, 'open').start(9 * HOUR_MS)
  await rt.actor(parent, 'p').start()
  await crashFor(rt, 2 * HOUR_MS)
  const stream = (inbox: 'sends' | 'commands', target: string, times: number[]) => {
    const arrivals = new Arrivals(() => {}, new HeapBudget({ commandsHeapBytesMax: 1 }))
    const command = { kind: 'message', commandId: 'c', target, event: { type: 'PAID' } } as const
    const delivery: Delivery = {
      command,
      bytes: 1,
      inboxPosition: { inbox, sequence: 1, hash: '' },
      respond() {},
    }
    for (const storedAt of times) arrivals.push({ ...delivery, storedAt }, undefined)
    return Object.assign(arrivals, { size: times.length, onArrival() {} })
  }
  const sendsBefore = (target: string, storedAt: number) => {
    const sends = stream('sends', target, [...Array(100).fill(began), ...Array(100).fill(rt.clock.now())])
    const operations = new MemoryInbox({ inboxCommandsMax: 1, inboxBytesMax: 1, commandsHeapBytesMax: 1 })
    const inbox = new MemberInbox(
      operations,
      [sends, stream('commands', target, [storedAt])],
      () => rt.engine.shard.host.catchUp,
    )
    return Array.from({ length: 201 }, () => inbox.shift()!.inboxPosition!.inbox).indexOf('commands')
  }
  assert.equal(sendsBefore('auction/open', rt.clock.now()), 32)
  assert.equal(sendsBefore('auction/over', began + 1), 32)
  assert.equal(sendsBefore('auction/over', rt.clock.now()), 128)
  assert.equal(sendsBefore('parent/p', rt.clock.now()), 128)
})

test('a loop that races against a sleep until a date gets the events that were in time, and no late one', async t => {
  const racing = defineWorkflow({
    type: 'racing',
    types,
    *run({ receive, race, sleep }) {
      const until = new Date(Date.now() + HOUR_MS)
      let bids = 0
      while ((yield* race({ bid: receive('PAID'), end: sleep(until) })).first === 'bid') bids++
      return bids
    },
  })
  const { rt, report, stored } = await fixture(t, [racing])
  const actors = ['a', 'b'].map(key => rt.actor(racing, key))
  for (const actor of actors) await actor.start()
  await crashFor(rt, 2 * HOUR_MS)
  for (const ms of [1, 2, HOUR_MS - 1]) {
    for (const { id } of actors) await stored(id, ms)
    await rt.advance(1_000)
  }
  await rt.crash()
  await stored('racing/a', HOUR_MS)
  await report('read')
  for (const actor of actors) assert.equal((await actor.getSnapshot())?.output, 3)
  assertReplays(rt)
})

const DEADLINES = [
  { form: 'negative', delayOf: (leftMs: number) => leftMs },
  { form: 'clamped', delayOf: (leftMs: number) => Math.max(0, leftMs) },
  { form: 'clamped at both ends', delayOf: (leftMs: number) => Math.min(2 ** 31 - 1, Math.max(0, leftMs)) },
].flatMap(deadline => (['compiled', 'reference'] as const).map(executor => ({ ...deadline, executor })))

for (const { form, delayOf, executor } of DEADLINES)
  test(`a machine's deadline that has passed when it is set waits for the events that were in time (${form}, ${executor})`, async t => {
    const machine = setup({
      types: { context: {} as { payBy: number } },
      actors: { remind: activity(async () => {}) },
      delays: { deadline: ({ context }) => delayOf(context.payBy - Date.now()) },
    }).createMachine({
      id: 'bill',
      context: ({ input }) => ({ payBy: input as number }),
      initial: 'reminding',
      states: {
        reminding: { invoke: { src: 'remind', onDone: 'waiting' } },
        waiting: { on: { PAID: 'paid' }, after: { deadline: 'expired' } },
        paid: {},
        expired: {},
      },
    })
    const bill = defineMachine({ machine, version: '1', executor })
    const { rt, stored, report } = await fixture(t, [bill])
    const payBy = rt.clock.now() + HOUR_MS
    const keys = ['in-time', 'late', 'unpaid']
    const states = () => Promise.all(keys.map(async key => (await rt.actor(bill, key).getSnapshot())?.value))
    await crashFor(rt, 2 * HOUR_MS)
    for (const key of keys) await rt.actor(bill, key).start(payBy)
    await rt.advance('1s')
    await rt.crash()
    await stored('bill/in-time', HOUR_MS - 1)
    await stored('bill/late', HOUR_MS)
    assert.deepEqual(await states(), ['paid', 'expired', 'waiting'])
    assertReplays(rt)

    await report('read')
    keys.push('afterwards')
    await rt.actor(bill, 'afterwards').start(payBy)
    await rt.advance(0)
    assert.deepEqual(await states(), ['paid', 'expired', 'expired', 'expired'])
    assertReplays(rt)
  })

const clamped = {
  delay: ({ context }: { context: { payBy: number } }) => Math.max(0, context.payBy - Date.now()),
}
const billWith = (entry: unknown) =>
  defineMachine({
    version: '1',
    machine: createMachine({
      id: 'bill',
      context: ({ input }: { input: number }) => ({ payBy: input }),
      initial: 'waiting',
      states: { waiting: { entry, on: { PAID: 'paid', EXPIRE: 'expired' } }, paid: {}, expired: {} },
    } as never),
  })
const OTHER_DEADLINES = {
  'a clamped delay of raise': billWith(raise({ type: 'EXPIRE' }, clamped)),
  'a clamped delay of sendTo': billWith(sendTo(({ self }) => self, { type: 'EXPIRE' }, clamped)),
  'a negative timeoutMs': defineWorkflow({
    type: 'bill',
    types,
    *run({ receive }, payBy: number) {
      return (yield* receive('PAID', { timeoutMs: payBy - Date.now() })) ? 'paid' : 'expired'
    },
  }),
  'a negative sleep in a race': defineWorkflow({
    type: 'bill',
    types,
    *run({ receive, race, sleep }, payBy: number) {
      return (yield* race({ paid: receive('PAID'), expired: sleep(payBy - Date.now()) })).first
    },
  }),
}

/** Starts three bills after their deadline, while the shard catches up. Returns how they end. */
async function billsAfterDowntime(t: TestContext, bill: AnyDefinition, format?: () => number) {
  const { rt, stored, report } = await fixture(t, [bill], {}, format)
  const payBy = rt.clock.now() + HOUR_MS
  const keys = ['in-time', 'late', 'unpaid']
  await crashFor(rt, 2 * HOUR_MS)
  for (const key of keys) {
    const command = { kind: 'start', commandId: key, target: `bill/${key}`, input: payBy } as const
    await new Promise(respond =>
      rt.engine.shard.host.feed({
        command,
        bytes: 1,
        storedAt: payBy - HOUR_MS,
        wantsNoReply: true,
        respond,
      }),
    )
  }
  await rt.advance('1s')
  await rt.crash()
  await stored('bill/in-time', HOUR_MS - 1)
  await stored('bill/late', HOUR_MS)
  await report('read')
  assertReplays(rt)
  const snapshots = await Promise.all(keys.map(key => rt.actor(bill, key).getSnapshot()))
  return snapshots.map(snapshot => Object(snapshot).output ?? Object(snapshot).value)
}

for (const [form, bill] of Object.entries(OTHER_DEADLINES))
  test(`${form} waits for the events that were in time, except in entries of format 12`, async t => {
    assert.deepEqual(await billsAfterDowntime(t, bill), ['paid', 'expired', 'expired'])
    assert.deepEqual(await billsAfterDowntime(t, bill, () => 12), ['expired', 'expired', 'expired'])
  })

test('a delay of 0 does not wait if it has no date, or if its state takes no event', async t => {
  const machine = setup({
    types: { context: {} as { until: number } },
    delays: {
      none: ({ context }) => (Date.now() < context.until ? 1 : 0),
      pause: ({ context }) => Math.max(0, context.until - Date.now()),
    },
  }).createMachine({
    id: 'mailing',
    context: ({ input }) => ({ until: input as number }),
    initial: 'idle',
    states: {
      idle: { on: { GO: 'draft' } },
      draft: { on: { PAID: 'sent' }, after: { none: 'pausing' } },
      pausing: { after: { pause: 'sent' } },
      sent: {},
    },
  })
  const mailing = defineMachine({ machine, version: '1' })
  const { rt } = await fixture(t, [mailing])
  // The actor starts before its date. A date that had passed at the start would not wait in any case.
  await rt.actor(mailing, 'm').start(rt.clock.now() + HOUR_MS)
  await crashFor(rt, 2 * HOUR_MS)
  await rt.actor(mailing, 'm').send({ type: 'GO' })
  await rt.advance('1s')
  assert.equal((await rt.actor(mailing, 'm').getSnapshot())?.value, 'sent')
  assertReplays(rt)
})

test('in a step of format 12, which a replay may take, a clamped deadline fires at once', async t => {
  const machine = setup({
    types: { context: {} as { payBy: number } },
    delays: { deadline: ({ context }) => Math.max(0, context.payBy - Date.now()) },
  }).createMachine({
    id: 'bill',
    context: ({ input }) => ({ payBy: input as number }),
    initial: 'draft',
    states: {
      draft: { on: { GO: 'open' } },
      open: { on: { PAID: 'paid' }, after: { deadline: 'expired' } },
      paid: {},
      expired: {},
    },
  })
  const bill = defineMachine({ machine, version: '1' })
  const { rt } = await fixture(t, [bill], {}, () => 12)
  await rt.actor(bill, 'b').start(rt.clock.now() + HOUR_MS)
  await crashFor(rt, 2 * HOUR_MS)
  await rt.actor(bill, 'b').send({ type: 'GO' })
  await rt.advance('1s')
  assert.equal((await rt.actor(bill, 'b').getSnapshot())?.value, 'expired')
})

test('messages inherit the time of their cause, also in the journal', async t => {
  const { rt, report, stored, bidsOf } = await fixture(t, [], { commitCommandsMax: 4 })
  const keys = Array.from({ length: 20 }, (_, n) => `k-${n}`)
  await Promise.all(keys.map((key, n) => rt.actor(auction, key).start(n % 2 === 0 ? 1_000 : HOUR_MS)))
  await rt.actor(forwarder, 'f').start(keys)
  await crashFor(rt, 2 * HOUR_MS)
  await stored('forwarder/f', 2_000)
  assert.ok(rt.engine.shard.journal.pending().length > 4)
  rt.engine.restart()
  await report('read')
  assert.deepEqual(
    await Promise.all(keys.map(bidsOf)),
    keys.map((_, n) => n % 2),
  )
})

test('a message that follows a step has the time of its result, and misses an earlier deadline', async t => {
  const checkout = defineWorkflow({
    type: 'checkout',
    types,
    actors: { check: activity(async () => true) },
    *run({ receive, check, sendTo }) {
      yield* receive('PAID')
      sendTo(ref('auction', 'before'), { type: 'PAID' })
      yield* check()
      sendTo(ref('auction', 'after'), { type: 'PAID' })
    },
  })
  const { rt, report, stored, bidsOf } = await fixture(t, [checkout])
  for (const key of ['before', 'after']) await rt.actor(auction, key).start(HOUR_MS)
  await rt.actor(checkout, 'c').start()
  await crashFor(rt, 2 * HOUR_MS)
  await stored('checkout/c', 1)
  await rt.actor(checkout, 'c').output()
  await report('read')
  assert.deepEqual([await bidsOf('before'), await bidsOf('after')], [1, 0])
})

test('new short timers and schedules are on time, and the others fire at the bound', async t => {
  const job = defineWorkflow({
    type: 'job',
    *run({ sleep }, { ms }: { ms: number }) {
      yield* sleep(ms)
    },
  })
  const { rt, bidsOf, logged } = await fixture(t, [job])
  await rt.actor(auction, 'old').start(1_000)
  await rt.schedule('tick', { cron: '* * * * *', start: job, missed: 'last', input: { ms: 1 } })
  await rt.crash()
  await rt.actor(auction, 'short').start(59_999)
  await rt.actor(auction, 'long').start(60_000)
  const all = () => Promise.all(['old', 'short', 'long'].map(bidsOf))
  await rt.advance(59_999)
  assert.deepEqual(await all(), [undefined, 0, undefined])
  await rt.advance(240_000)
  assert.deepEqual(await all(), [undefined, 0, undefined])
  assert.ok((await rt.count(job)) >= 4)
  await rt.advance(1)
  assert.deepEqual(await all(), [0, 0, 0])
  assert.match(logged.join(), /timers wait until.*not read within 'catchUpMsMax'/)
})

test('in normal running no timer waits, unless a source is stalled: then without a limit', async t => {
  const { rt, report, bidsOf } = await fixture(t, [], { catchUpMsMax: 2_000 })
  for (const ms of [-1, HOUR_MS, HOUR_MS + 1]) await rt.actor(auction, `${ms}`).start(ms)
  assert.equal(await bidsOf('-1'), 0)
  await report('behind')
  await rt.advance(HOUR_MS)
  assert.equal(await bidsOf(`${HOUR_MS}`), 0)
  await report('stalled')
  await rt.advance(10_000)
  await report('behind')
  await rt.advance(1_999)
  assert.equal(await bidsOf(`${HOUR_MS + 1}`), undefined)
  await rt.advance(1)
  assert.equal(await bidsOf(`${HOUR_MS + 1}`), 0)
})

test('timers wait for an interrupted source up to the limit, once in each outage', async t => {
  const { rt, report, bidsOf, logged } = await fixture(t)
  for (const outage of ['first', 'second']) {
    await rt.actor(auction, outage).start(1_000)
    await rt.actor(auction, `${outage}-later`).start(360_000)
    for (const ms of [200_000, 99_999]) {
      await report('interrupted')
      await rt.advance(ms)
    }
    assert.equal(await bidsOf(outage), undefined)
    await rt.advance(1)
    assert.equal(await bidsOf(outage), 0)
    await report('interrupted')
    await rt.advance(60_000)
    assert.equal(await bidsOf(`${outage}-later`), 0)
    await report('behind')
  }
  assert.equal(logged.join().match(/not read within/g)?.length, 2)
})

test('with a limit of 0, an outage begins no wait', async t => {
  const { rt, report, logged } = await fixture(t, [], { catchUpMsMax: 0 })
  await report('interrupted')
  await rt.advance(1_000)
  assert.deepEqual(logged, [])
})

test('the deploy that fixes a suspended actor does not fire its deadline before the stored events', async t => {
  const { rt, stored, bidsOf } = await fixture(t)
  await rt.actor(auction, 'a').start(HOUR_MS)
  hasBug = true
  await stored('auction/a', 0)
  await crashFor(rt, 2 * HOUR_MS)
  await stored('auction/a', 1)
  hasBug = false
  await rt.crash()
  await rt.advance(10_000)
  for (const ms of [2, HOUR_MS + 1]) await stored('auction/a', ms)
  assert.equal(await bidsOf('a'), 3)
  assertReplays(rt)
})

for (const options of [{}, { concurrency: 1 }])
  test(`no attempt begins while a due timer waits, and others go on: ${JSON.stringify(options)}`, async t => {
    let isDown = true
    const charged: string[] = []
    const charge = activity(
      async ({ input }: { input: string }) => {
        if (isDown) throw new Error('503')
        charged.push(input)
      },
      { ...options, overallMs: '1d' },
    )
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types,
      actors: { charge },
      *run({ charge, receive, all, key }) {
        function* confirmation() {
          if (!(yield* receive('PAID', { timeoutMs: HOUR_MS }))) throw new Error('expired')
        }
        yield* all([charge(key), confirmation()])
      },
    })
    const { rt, report, stored } = await fixture(t, [order])
    for (const key of ['expired', 'confirmed']) await rt.actor(order, key).start()
    await rt.advance(0)
    isDown = false
    await crashFor(rt, 2 * HOUR_MS)
    await rt.actor(order, 'new').start()
    await rt.advance(5_000)
    assert.deepEqual(charged, ['new'])
    await stored('order/confirmed', 1)
    await report('read')
    await rt.advance(5_000)
    assert.deepEqual(charged, ['new', 'confirmed'])
  })

test('a late event that resumes a fixed actor still loses', async t => {
  const { rt, report, stored, bidsOf } = await fixture(t)
  // The scan for suspended actors reaches the last one only after its event.
  const keys = Array.from({ length: 40 }, (_, n) => `k-${10 + n}`)
  await Promise.all(keys.map(key => rt.actor(auction, key).start(HOUR_MS)))
  hasBug = true
  await Promise.all(keys.map(key => stored(`auction/${key}`, 0)))
  await rt.advance(2 * HOUR_MS)
  hasBug = false
  await rt.engine.shard.host.stop(0)
  rt.engine.restart()
  await stored('auction/k-49', HOUR_MS + 1)
  await report('read')
  assert.equal(await bidsOf('k-49'), 1)
  assertReplays(rt)
})

test('an order that is started during a pause, after its deadline, gets the payments that were stored in time', async t => {
  const { rt, report, stored, bidsOf } = await fixture(t)
  await rt.pause()
  await rt.advance(2 * HOUR_MS)
  for (const key of ['paid', 'unpaid']) await rt.actor(auction, key).start(-HOUR_MS)
  await rt.resume()
  await rt.advance(0)
  for (const ms of [1, HOUR_MS + 1]) await stored('auction/paid', ms)
  await report('read')
  assert.deepEqual([await bidsOf('paid'), await bidsOf('unpaid')], [1, 0])
  assertReplays(rt)
})

test('a pause applies the stored events that reach it, also late ones, and fires no timer', async t => {
  const { rt, stored, bidsOf } = await fixture(t)
  await rt.actor(auction, 'a').start(HOUR_MS)
  await rt.pause()
  await rt.advance(2 * HOUR_MS)
  await stored('auction/a', 1)
  assert.equal(await bidsOf('a'), undefined)
  await stored('auction/a', HOUR_MS + 1)
  assert.equal(await bidsOf('a'), 2)
  assertReplays(rt)
})

test('events that were queued during a pause still beat the deadline of the actor that they are forwarded to', async t => {
  const relay = defineWorkflow({
    type: 'relay',
    types,
    *run({ receive, sendTo }) {
      while (yield* receive('PAID')) sendTo(ref('auction', 'a'), { type: 'PAID' })
    },
  })
  const { rt, stored, bidsOf } = await fixture(t, [relay])
  rt.engine.shard.host.catchUp.remove('outbox')
  await rt.actor(auction, 'a').start(HOUR_MS)
  await rt.actor(relay, 'r').start(undefined)
  await rt.pause()
  await rt.actor(relay, 'r').quarantine('a repair')
  await Promise.all(Array.from({ length: 600 }, () => stored('relay/r', 0)))
  await rt.actor(relay, 'r').release()
  await rt.advance(2 * HOUR_MS)
  await stored('relay/r', HOUR_MS)
  await rt.resume()
  await rt.advance(0)
  assert.deepEqual([await bidsOf('a'), rt.engine.shard.host.catchUp.view()], [600, undefined])
})

test('a child whose start has waited for a fix does not begin at the stored time of its cause', async t => {
  const child = defineWorkflow({
    type: 'child',
    *run({ sleep }) {
      if (hasBug) throw new TypeError('a bug')
      const startedAt = Date.now()
      yield* sleep(1)
      return startedAt
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    types,
    actors: { child },
    *run({ receive, child }) {
      yield* receive('PAID')
      const calledAt = Date.now()
      return (yield* child()) - calledAt
    },
  })
  const { rt, report, stored } = await fixture(t, [parent])
  await rt.actor(parent, 'a').start()
  await crashFor(rt, HOUR_MS)
  hasBug = true
  await stored('parent/a', 1)
  await report('read')
  hasBug = false
  await rt.actor(parent, 'a').release()
  await rt.advance(1)
  assert.equal((await rt.actor(parent, 'a').getSnapshot())?.output, 0)
})

test('a suspended actor holds a message with the time of its cause', async t => {
  const { rt, report, stored, bidsOf } = await fixture(t)
  await rt.actor(auction, 'a').start(HOUR_MS)
  await rt.actor(forwarder, 'f').start(['a'])
  await crashFor(rt, 2 * HOUR_MS)
  hasBug = true
  for (const ms of [1, 2, HOUR_MS + 1]) await stored('forwarder/f', ms)
  await report('read')
  hasBug = false
  await rt.actor(auction, 'a').release()
  await rt.advance(0)
  assert.equal(await bidsOf('a'), 2)
  assertReplays(rt)
})

const hold = defineWorkflow({
  type: 'hold',
  actors: { auction },
  *run({ auction }) {
    yield* auction(HOUR_MS)
  },
})

/** It takes the payments itself, until the deadline of its grandchild. */
const seat = defineWorkflow({
  type: 'seat',
  types,
  actors: { hold },
  *run({ hold, receive, race }) {
    let paid = 0
    function* count() {
      while (yield* receive('PAID')) paid++
    }
    yield* race({ held: hold(), counted: count() })
    return paid
  },
})

for (const count of [1, 40])
  test(`no late or direct event passes the deadline of a descendant, with ${count} actors`, async t => {
    const { rt, report, stored } = await fixture(t, [seat])
    const seats = Array.from({ length: count + 1 }, (_, n) => rt.actor(seat, `s-${n}`))
    await Promise.all(seats.map(actor => actor.start()))
    await rt.advance(0)
    await crashFor(rt, 2 * HOUR_MS)
    const backlog = [1, HOUR_MS - 1, HOUR_MS].flatMap(ms => seats.map(({ id }) => stored(id, ms)))
    await Promise.allSettled([...backlog, seats[count]!.send({ type: 'PAID' })])
    await report('read')
    for (const actor of seats) assert.equal((await actor.getSnapshot())?.output, 2, actor.id)
    assertReplays(rt)
  })

test("a machine's deadline of 0 is due when it is set, also while the shard catches up", async t => {
  const machine = setup({ delays: { deadline: () => 0 - Date.now() } }).createMachine({
    id: 'bill',
    initial: 'waiting',
    states: { waiting: { after: { deadline: 'expired' } }, expired: {} },
  })
  const bill = defineMachine({ machine, version: '1' })
  const { rt } = await fixture(t, [bill])
  await crashFor(rt, HOUR_MS)
  await rt.actor(bill, 'b').start()
  const { timers } = rt.engine.shard.host.read('bill/b')!.record
  assert.deepEqual(
    timers.map(({ dueAt }) => dueAt),
    [rt.clock.now()],
  )
})
