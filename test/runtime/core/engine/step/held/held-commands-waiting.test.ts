/**
 * Asks, calls and the events of batches that wait for an actor. test/integration/unready-actors.test.ts has one of
 * each.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { findingsOf } from '#runtime/api/verbs/system/findings.ts'
import { asks, calls, defineStore, defineWorkflow, ref, sleep } from '#runtime/index.ts'
import { directoryFindings } from '#runtime/tools/cli/doctor/directory-findings.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  crashFor,
  deadLetters,
  engineFixture,
  listeningLogger,
} from '#test/support/engine-fixture.ts'

const range = (length: number) => Array.from({ length }, (_, n) => n)

const counter = defineStore({
  type: 'counter',
  create: () => undefined,
  selectors: { last: ({ context }) => context.last },
  store: { context: { last: 0 }, on: { NEXT: ({ last }) => ({ last: last + 1 }) } },
})
const numberer = defineWorkflow({
  type: 'numberer',
  types: { events: { type: 'NEXT' as const } },
  *run({ receive, reply }) {
    for (let last = 1; ; last++) reply(yield* receive('NEXT'), last)
  },
})
const invoices = defineWorkflow({
  type: 'invoices',
  actors: { counter: asks(counter, 'last'), numberer: calls(numberer) },
  *run(tools, { type, count }: { type: string; count: number }) {
    const question = { key: 'a', event: { type: 'NEXT' as const } }
    const next = () => (type === 'counter' ? tools.counter(question) : tools.numberer(question))
    const results = yield* tools.allSettled(range(count).map(next))
    return results.map(result => (result.status === 'fulfilled' ? result.value : 'error'))
  },
})

for (const [verb, asked] of [
  ['asks', counter],
  ['calls', numberer as never],
] as const)
  suite(`300 ${verb} for a quarantined actor`, () => {
    async function waiting(rt: VirtualTimeRuntime) {
      const [actor, sender] = [rt.actor(asked as typeof counter, 'a'), rt.actor(invoices, 'i')]
      await actor.start(undefined)
      await actor.quarantine('a check')
      await sender.start({ type: (asked as typeof counter).type, count: 300 })
      await rt.advance('1m')
      await crashFor(rt, 60_000)
      await rt.advance('1m')
      assert.equal((await rt.engine.api.get({ address: actor.id }))?.quarantine?.held, 256)
      assert.equal((await sender.getSnapshot())?.status, 'active')
      return { actor, sender }
    }

    test('are answered once and in order after the release', async () => {
      await using rt = await engineFixture([counter, numberer, invoices])
      const { actor, sender } = await waiting(rt)
      await actor.release()
      assert.deepEqual(
        await sender.output(),
        range(300).map(n => n + 1),
      )
      assert.deepEqual(deadLetters(rt), [])
      assertReplays(rt)
    })

    for (const end of ['terminate', 'erase'] as const)
      test(`get an error at ${end}`, async () => {
        await using rt = await engineFixture([counter, numberer, invoices])
        const { actor, sender } = await waiting(rt)
        await (end === 'erase' ? actor.erase() : actor.terminate('a test'))
        assert.deepEqual(
          await sender.output(),
          range(300).map(() => 'error'),
        )
      })
  })

suite('the event of a batch', () => {
  let isBroken = false
  const order = defineWorkflow({
    type: 'order',
    types: { events: {} as { type: 'NOTE' } | { type: 'SHIP' } | { type: 'REFUND' } },
    context: { isShipped: false, refunds: 0 },
    attributes: ({ context }) => ({ isShipped: context.isShipped }),
    *run({ receive, context }) {
      for (;;) {
        const { type } = yield* receive(['NOTE', 'SHIP', 'REFUND'])
        if (isBroken) throw new TypeError('a bug')
        if (type === 'SHIP') context.isShipped = true
        if (type === 'REFUND') context.refunds++
      }
    },
  })
  const UNSHIPPED = { where: { isShipped: false }, idleMs: '1m' } as const

  for (const notes of [1, 256])
    test(`waits behind ${notes} held events, and takes effect only if its actor still matches`, async () => {
      await using rt = await engineFixture([order])
      const orders = ['kept', 'shipped', 'sound'].map(key => rt.actor(order, key))
      isBroken = false
      for (const handle of orders) await handle.start()
      isBroken = true
      await orders[0]!.send({ type: 'NOTE' })
      await orders[1]!.send({ type: 'SHIP' })
      for (const handle of orders.slice(0, 2))
        await Promise.all(range(notes - 1).map(() => handle.send({ type: 'NOTE' })))
      await rt.advance('2m')
      // The batch's own event suspends the third.
      const batch = await rt.batch('refund', order, UNSHIPPED, { send: { type: 'REFUND' } })
      assert.deepEqual(await batch.output(), { matched: 3, applied: 3, skipped: 0, failed: 0 })
      isBroken = false
      await rt.crash()
      await rt.advance('1m')
      const snapshots = await Promise.all(orders.map(handle => handle.getSnapshot()))
      assert.deepEqual(
        snapshots.map(snapshot => snapshot?.context.refunds),
        [1, 0, 1],
      )
      assert.deepEqual(deadLetters(rt), [])
      assertReplays(rt)
    })

  test('that fails is logged, and doctor shows its batch for a week', async () => {
    const logged: object[] = []
    const logger = { warn: (fields: object) => void logged.push(fields), error() {} }
    const now = new Date().toISOString()
    await using rt = (await createTestRuntime({ actors: [counter], logger, now })) as VirtualTimeRuntime
    await rt.actor(counter, 'a').start(undefined)
    await (await rt.batch('fine', counter, {}, { send: { type: 'NEXT' } })).output()
    await (await rt.batch('typo', counter, {}, { send: { type: 'NXT' } as never })).output()
    const failure = 'counter/a: its state has no transition for NXT'
    assert.deepEqual(logged, [{ batch: 'typo', actors: ['counter/a'], failure }])
    const found = (findings: { about: string; found: string }[]) =>
      findings.find(({ about }) => about === 'failed batches')?.found
    assert.equal(found(await findingsOf(rt.engine.api)), '1 (perdure:batch/typo on 1 of 1 actors)')
    assert.equal(
      found(await directoryFindings(rt.directory, undefined)),
      '1 (perdure:batch/typo on 1 of 1 actors)',
    )
    await rt.advance('8d')
    assert.equal(found(await findingsOf(rt.engine.api)), undefined)
  })
})

test("the event of a child for its parent's full mailbox is a dead letter that blames no code", async () => {
  const child = defineWorkflow({
    type: 'child',
    *run({ sendTo }) {
      for (const n of range(1_001)) {
        sendTo(ref('parent', 'p'), { type: 'PROGRESS' })
        if (n % 100 === 0) yield* sleep(1)
      }
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    types: { events: { type: 'PROGRESS' as const } },
    actors: { child },
    *run({ child }) {
      yield* child()
    },
  })
  const logger = listeningLogger()
  await using rt = (await createTestRuntime({ actors: [parent], logger })) as VirtualTimeRuntime
  await rt.actor(parent, 'p').start()
  await rt.advance('1s')
  assert.match(
    deadLetters(rt)[0]!.error.message,
    /mailbox is full.*retry the dead letter.*child are not queued/,
  )
  assert.equal(logger.logged[0], 'an actor has reached a limit: its state is unchanged')
})
