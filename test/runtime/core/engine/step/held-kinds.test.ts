import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { builtInInstances } from '#actors/codec/built-in-classes.ts'
import { limits } from '#actors/limits/limits.ts'
import { commitOperation } from '#runtime/core/shard/offline-operations.ts'
import { defineStore, defineWorkflow, NonRetryableError, step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { claim } from '#test/support/claims.ts'
import { Deploys, orderWith } from '#test/support/edited-code.ts'
import { openForTest } from '#test/support/journal-files.ts'

const logger = { warn() {}, error() {} }
const day = Temporal.PlainDate.from('2026-01-02')

test('under a hold, the first Temporal value of a process is refused as an attribute too', async () => {
  const store = { context: {}, on: {} }
  const box = defineStore({ type: 'box', version: '1', store, attributes: () => ({ day }) })
  await using runtime = new VirtualTimeRuntime({ actors: [box], logger, format: () => 13 })
  builtInInstances.count = 0
  await assert.rejects(runtime.actor(box, 'b').start(), /needs format 14/)
})

test('under a hold, neither an event nor a transition brings a Temporal value into a state', async () => {
  const on = {
    KEEP: (_: object, { value }: { value: unknown }) => ({ value }),
    MAKE: () => ({ value: new Float16Array(1) as unknown }),
  }
  const box = defineStore({ type: 'box', version: '1', store: { context: { value: 0 as unknown }, on } })
  let format = 13
  await using runtime = new VirtualTimeRuntime({ actors: [box], logger, format: () => format })
  const handle = runtime.actor(box, 'b')
  await handle.start()
  await assert.rejects(handle.send({ type: 'KEEP', value: day }), {
    code: 'InvalidEvent',
    message: /format 14/,
  })
  await assert.rejects(handle.send({ type: 'MAKE' }), /needs format 14/)
  await handle.send({ type: 'KEEP', value: 1 })
  format = 14
  assert.equal(String((await handle.ask({ type: 'KEEP', value: day })).snapshot.context.value), '2026-01-02')
})

test("under a hold, a step's Temporal result suspends its run", async () => {
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    *run() {
      return String(yield* step('pay', async () => day))
    },
  })
  await using runtime = new VirtualTimeRuntime({ actors: [payout], logger, format: () => 13 })
  await runtime.actor(payout, 'p').start()
  await runtime.advance(0)
  assert.equal((await runtime.actor(payout, 'p').getSnapshot())?.status, 'active')
  assert.match(JSON.stringify(await runtime.problems()), /needs format 14/)
})

for (const [format, kept] of [
  [13, 'undefined'],
  [14, '2026-01-02'],
] as const)
  test(`in format ${format}, the Temporal field of an error arrives as ${kept}`, async () => {
    const closed = () => Object.assign(new NonRetryableError('closed'), { opensOn: day })
    const booking = defineWorkflow({
      type: 'booking',
      version: '1',
      *run() {
        try {
          yield* step('book', () => Promise.reject(closed()))
        } catch (error) {
          throw Object.assign(closed(), { seen: String(Object(error).opensOn) })
        }
      },
    })
    await using runtime = new VirtualTimeRuntime({ actors: [booking], logger, format: () => format })
    await runtime.actor(booking, 'b').start()
    await runtime.advance(0)
    const { error } = (await runtime.actor(booking, 'b').getSnapshot())!
    assert.deepEqual([Object(error).seen, String(Object(error).opensOn)], [kept, kept])
  })

test('under a hold, neither an attribute nor the query of a batch has a list', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [claim], logger, format: () => 13 })
  await assert.rejects(
    runtime.actor(claim, 'c').start({ customer: 'ann', reviewers: ['bob'] }),
    /needs format 14/,
  )
  await assert.rejects(
    runtime.batch('b', claim, { state: ['review', 'paid'] }, { terminate: 'a test' }),
    /needs format 14/,
  )
})

/** Holds the format at 13, ends an order, and then deploys an edit that adds a Temporal attribute. */
async function endedBeforeEdit(t: TestContext) {
  const site = new Deploys(t)
  site.format = 13
  const ending = { on: { CLOSE: 'closed' }, states: { closed: { type: 'final' } } }
  await site.deploy(orderWith({ ...ending, options: { unhandled: 'record' } }))
  await site.send('ended', 'CLOSE')
  await site.send('open')
  const options = { unhandled: 'record', attributes: () => ({ day }) }
  const dated = orderWith({ ...ending, context: { note: '' }, options })
  await site.deploy(dated)
  return { site, dated }
}

for (const moment of ['before', 'after'])
  test(`under a hold, a late event ${moment} the backfill commits no Temporal attribute of an ended actor`, async t => {
    const { site, dated } = await endedBeforeEdit(t)
    if (moment === 'after') await site.runtime.advance('1m')
    const append = t.mock.method(site.runtime.engine.shard.journal, 'append').mock
    await site.actor('ended').send({ type: 'PAY' }, { id: site.id })
    const [commit] = append.calls[0]!.arguments
    assert.deepEqual([commit.format, commit.records[0]!.index.attributes], [13, { day: '2026-01-02' }])
    assert.equal(await site.runtime.count(dated, { prefix: 'ended', where: { day } } as never), 1)
  })

test('under a hold, an operation without a runtime commits no Temporal attribute that a backfill has indexed', async t => {
  const { site } = await endedBeforeEdit(t)
  await site.runtime.advance('1m')
  await site.runtime.stop()
  const journal = openForTest(site.path)
  const append = t.mock.method(journal, 'append').mock
  const order = { type: 'quarantine', reason: 'a test' } as const
  await commitOperation(
    { kind: 'operator', commandId: 'q', target: 'order/open', order },
    { journal, clock: site.runtime.clock, limits },
  )
  journal.close()
  assert.deepEqual(append.calls[0]!.arguments[0].records[0]!.index.attributes, { day: '2026-01-02' })
})
