/** The upgrade of a workflow by replay, and the stored values that an upgrade passes through the new schemas. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { type ActivityArguments, activity, defineStore, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture, gate } from '#test/support/engine-fixture.ts'
import { HOUR, startOld } from '#test/support/versioned-orders.ts'

suite('an upgrade without migrate', () => {
  function orders(shipped: Promise<void> = Promise.resolve()) {
    const charge = activity(async ({ input }: ActivityArguments<number>) => `receipt ${input}`)
    const shared = {
      type: 'order',
      actors: { charge, ship: activity(() => shipped) },
      types: { events: {} as { type: 'RATE' | 'SKIP' } },
    }
    const v1 = defineWorkflow({
      ...shared,
      version: '1',
      *run({ charge, ship, receive }, cents: number) {
        yield* charge(cents)
        yield* ship()
        yield* receive('RATE')
      },
    })
    return { ...shared, version: '2', previous: [v1] }
  }

  test('repeats no step, and the call in progress continues', async () => {
    const shipped = gate()
    const v2 = defineWorkflow({
      ...orders(shipped.opened),
      context: { receipt: '' },
      *run({ charge, ship, context }, cents: number) {
        context.receipt = yield* charge(cents)
        yield* ship()
        return `shipped with ${context.receipt}`
      },
    })
    await using rt = await engineFixture([v2], { digestEvery: 1 })
    const order = rt.actor(v2, 'o')
    await startOld(rt, 'order/o', 900)
    await order.waitFor('ship')
    const { snapshot } = await order.upgrade()
    assert.deepEqual([snapshot.version, snapshot.context], ['2', { receipt: 'receipt 900' }])
    shipped.open()
    assert.equal(await order.output(), 'shipped with receipt 900')
    assert.deepEqual([rt.calls('charge').length, rt.calls('ship').length], [1, 1])
    assertReplays(rt)
  })

  test('is refused, and changes nothing, if a step, an input or a time-out differs', async () => {
    const v2 = defineWorkflow({
      ...orders(),
      changedInput: 'warn',
      *run({ charge, ship, receive, sleep }, cents: number) {
        if (cents === 1) yield* sleep(HOUR)
        yield* charge(cents === 3 ? 4 : cents)
        yield* ship()
        yield* cents === 2 ? receive('RATE', { timeoutMs: HOUR }) : receive('RATE')
      },
    })
    await using rt = await engineFixture([v2])
    const differences = [
      /history has 'charge' next, but the code waits for 'sleep'/,
      /RATE without a time-out/,
      /differ under the new version: it gives the step 'charge' another input/,
    ]
    for (const [index, message] of differences.entries()) {
      const order = rt.actor(v2, `${index + 1}`)
      await startOld(rt, order.id, index + 1)
      const { seq } = await order.waitFor('#RATE')
      await assert.rejects(order.upgrade(), { code: 'StepFailed', message })
      const after = await order.getSnapshot()
      assert.deepEqual([after?.version, after?.seq], ['1', seq])
    }
    await startOld(rt, 'order/4', 4)
    const batch = await rt.batch('to-2', v2, { version: '1' }, { upgrade: true })
    assert.deepEqual(await batch.output(), { matched: 4, applied: 1, skipped: 0, failed: 3 })
  })

  test('keeps what a fork has from its original', async () => {
    const version = (name: string, previous: readonly never[] = []) =>
      defineWorkflow({
        type: 'order',
        version: name,
        previous,
        actors: { charge: activity(async (_: ActivityArguments<string>) => {}) },
        *run({ charge, sleep, key }) {
          yield* charge(key)
          yield* sleep(HOUR)
          return name
        },
      })
    const v2 = version('2', [version('1') as never])
    await using rt = await engineFixture([v2])
    await startOld(rt, 'order/o')
    await rt.actor(v2, 'o').waitFor('sleep')
    await rt.actor(v2, 'o').fork('copy')
    await rt.actor(v2, 'copy').upgrade()
    await rt.crash()
    await rt.advance(HOUR)
    assert.equal(await rt.actor(v2, 'copy').output(), '2')
  })

  test('waits for a call in progress that the new version runs in another way', async () => {
    const shipped = gate()
    const options = orders(shipped.opened)
    const v2 = defineWorkflow({
      ...options,
      actors: { ...options.actors, ship: activity(async () => {}, { once: true }) },
      *run({ charge, ship, receive }, cents: number) {
        yield* charge(cents)
        yield* ship()
        yield* receive('RATE')
      },
    })
    await using rt = await engineFixture([v2])
    const order = rt.actor(v2, 'o')
    await startOld(rt, 'order/o', 900)
    await order.waitFor('ship')
    await assert.rejects(order.upgrade({ timeoutMs: 0 }), { details: { running: ['ship'] } })
    shipped.open()
    assert.equal((await order.upgrade()).snapshot.version, '2')
  })

  test('keeps the due time of a sleep, and the running child', async () => {
    const child = (text: string) =>
      defineWorkflow({
        type: 'child',
        *run({ sleep }) {
          yield* sleep(2 * HOUR)
          return text
        },
      })
    const version = (name: string, sleepMs: number, previous: readonly never[] = []) =>
      defineWorkflow({
        type: 'parent',
        version: name,
        previous,
        actors: { child: child(`child ${name}`) },
        *run({ child, sleep, all }) {
          const [first] = yield* all([child(), sleep(sleepMs)])
          return [name, first, yield* child()]
        },
      })
    const v2 = version('2', 100 * HOUR, [version('1', HOUR) as never])
    await using rt = await engineFixture([v2])
    await startOld(rt, 'parent/p')
    await rt.actor(v2, 'p').upgrade()
    await rt.crash()
    await rt.advance(4 * HOUR)
    assert.deepEqual((await rt.actor(v2, 'p').getSnapshot())?.output, ['2', 'child 1', 'child 2'])
    assertReplays(rt)
  })
})

for (const migrate of [undefined, () => undefined])
  suite(`the schemas in an upgrade ${migrate ? 'with' : 'without'} migrate`, () => {
    function bills(oldPay: z.ZodType, newPay: z.ZodType) {
      const version = (name: string, PAY: z.ZodType, previous: readonly never[] = []) =>
        defineWorkflow({
          type: 'bill',
          version: name,
          previous,
          ...(migrate && { migrate }),
          events: { PAY: PAY as z.ZodType<object, object>, OPEN: z.object({}) },
          *run({ receive }) {
            yield* receive('OPEN')
            return [yield* receive('PAY'), yield* receive('PAY')]
          },
        })
      return version('2', newPay, [version('1', oldPay) as never])
    }

    /** With one event in the mailbox, and an equal one in a timer. */
    async function waiting(definition: ReturnType<typeof bills>, fields: object) {
      const rt = await engineFixture([definition], { digestEvery: 1 })
      const bill = rt.actor(definition, 'b')
      await startOld(rt, 'bill/b')
      await bill.send({ type: 'PAY', ...fields })
      await bill.send({ type: 'PAY', ...fields }, { delayMs: HOUR })
      const received = async () => {
        await bill.send({ type: 'OPEN' })
        await rt.advance(HOUR)
        const output = await bill.output()
        assertReplays(rt)
        return output
      }
      return { bill, received, [Symbol.asyncDispose]: () => rt.stop() }
    }

    const cents = z.object({ cents: z.number() })
    const tip = z.number().default(0)
    const inCents = (factor: number) => z.number().transform(euros => euros * factor)
    const twice = (fields: object) => [1, 2].map(() => ({ type: 'PAY', ...fields }))

    test('give waiting events their new defaults', async () => {
      await using one = await waiting(bills(cents, cents.extend({ tip })), { cents: 900 })
      await one.bill.upgrade()
      assert.deepEqual(await one.received(), twice({ cents: 900, tip: 0 }))
    })

    test('may be asynchronous', async () => {
      const checked = cents.extend({ tip }).refine(async () => true)
      await using one = await waiting(bills(cents, checked), { cents: 900 })
      await one.bill.upgrade()
      assert.deepEqual(await one.received(), twice({ cents: 900, tip: 0 }))
    })

    test('refuse the upgrade for an event that does not pass', async () => {
      await using one = await waiting(bills(cents, cents.extend({ tip: z.number() })), { cents: 900 })
      await assert.rejects(one.bill.upgrade(), {
        code: 'InvalidEvent',
        message: /the event 'PAY' in its mailbox to match its schema in version 2, found tip/,
      })
      assert.deepEqual(await one.received(), twice({ cents: 900 }))
    })

    test('do not convert a value a second time', async () => {
      const old = z.object({ amount: inCents(100) })
      await using same = await waiting(bills(old, z.object({ amount: inCents(100), tip })), { amount: 9 })
      await same.bill.upgrade()
      assert.deepEqual(await same.received(), twice({ amount: 900, tip: 0 }))
      await using other = await waiting(bills(old, z.object({ amount: inCents(1000) })), { amount: 9 })
      await assert.rejects(other.bill.upgrade(), /would convert a second time/)
      const dated = z.object({ on: z.string().transform(text => new Date(text)) })
      await using shared = await waiting(bills(dated, dated), { on: '2030-01-01' })
      await shared.bill.upgrade()
      assert.deepEqual(await shared.received(), twice({ on: new Date('2030-01-01') }))
    })
  })

test('a replay gives the new code the input and the received events as its schemas return them', async () => {
  const v1 = defineWorkflow({
    type: 'bill',
    version: '1',
    events: { PAY: z.object({ cents: z.number() }) },
    *run({ receive, sleep }) {
      yield* receive('PAY')
      yield* sleep(HOUR)
    },
  })
  const v2 = defineWorkflow({
    type: 'bill',
    version: '2',
    previous: [v1],
    input: z.object({ fee: z.number().default(30) }),
    events: { PAY: z.object({ cents: z.number(), tip: z.number().default(5) }) },
    *run({ receive, sleep }, { fee }) {
      const { cents, tip } = yield* receive('PAY')
      yield* sleep(HOUR)
      return cents + tip + fee
    },
  })
  await using rt = await engineFixture([v2], { digestEvery: 1 })
  const bill = rt.actor(v2, 'b')
  await startOld(rt, 'bill/b', {})
  await bill.send({ type: 'PAY', cents: 900 })
  await bill.upgrade()
  await rt.crash()
  await rt.advance(HOUR)
  assert.equal(await bill.output(), 935)
  assertReplays(rt)
})

test('a delayed event of a store passes the new schema too', async () => {
  const store = {
    context: { last: {} },
    on: { PAY: (_: object, last: object) => ({ last }) },
  }
  const v1 = defineStore({ type: 'till', version: '1', store, events: { PAY: z.object({}) } })
  const v2 = defineStore({
    type: 'till',
    version: '2',
    previous: [v1],
    migrate: ({ context }) => ({ context }),
    events: { PAY: z.object({ tip: z.number().default(0) }) },
    store,
  })
  await using rt = await engineFixture([v2])
  const till = rt.actor(v2, 't')
  await startOld(rt, 'till/t')
  await till.send({ type: 'PAY' }, { delayMs: HOUR })
  await till.upgrade()
  await rt.advance(HOUR)
  assert.deepEqual((await till.getSnapshot())?.context.last, { type: 'PAY', tip: 0 })
  assertReplays(rt)
})

suite('a workflow that ran in format 5', () => {
  const shared = { type: 'order', actors: { charge: activity(async (_: ActivityArguments<number>) => {}) } }
  const events = { PAY: z.object({}), GIFT: z.object({}), NEXT: z.object({}) }
  const v1 = defineWorkflow({
    ...shared,
    version: '1',
    events,
    *run({ charge, receive, race, continueAsNew }) {
      yield* receive('PAY')
      yield* race({ paid: charge(900), next: receive('NEXT') })
      yield* continueAsNew()
    },
  })

  /** The workflow while it charges, with a further payment in its mailbox. */
  function charging(cents: number, awaited: 'PAY' | 'GIFT', options: object = {}) {
    const v2 = defineWorkflow({
      ...shared,
      version: '2',
      previous: [v1],
      events: { ...events, PAY: z.object({ tip: z.number().default(0) }) },
      ...options,
      *run({ charge, receive, race }) {
        yield* receive(awaited)
        yield* race({ paid: charge(cents), next: receive('NEXT') })
      },
    })
    const deps = { now: 0, limits, bindings: new Bindings([v2]), sendsMax: 10, sendsBytesMax: 1_000 }
    let [instance, position] = [undefined as ActorInstance | undefined, 0]
    const apply = (format: number, body: object): string => {
      const command = { commandId: `${++position}`, target: 'order/o', ...body } as Command
      const application = applyCommand(instance, command, { ...deps, position, format })
      if (application.kind === 'refused') throw application.error
      assert.equal(application.kind, 'applied')
      instance = application.instance
      return instance.record.version
    }
    const send = (format: number, type: string) => apply(format, { kind: 'message', event: { type } })
    apply(5, { kind: 'start', version: '1' })
    for (const _ of [1, 2]) send(5, 'PAY')
    const order = { type: 'upgrade', version: '2' }
    return { send, upgrade: (format: number) => apply(format, { kind: 'operator', order }) }
  }

  test('has no hashes, so its inputs are compared with those of the old code', () => {
    assert.throws(() => charging(901, 'PAY').upgrade(6), /gives the step 'charge' another input/)
    assert.throws(() => charging(900, 'GIFT').upgrade(6), /gives the step 'receive' another input/)
    assert.equal(charging(900, 'PAY').upgrade(6), '2')
  })

  test('moves to the newest version when it continues as new', () => {
    const { send } = charging(900, 'PAY', { upgradeAt: 'continueAsNew' })
    assert.equal(send(6, 'NEXT'), '2')
  })
})
