/** `upgradeAt: 'continueAsNew'`: the next run of a workflow begins on the newest version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { type ActivityArguments, type AnyDefinition, activity, defineWorkflow } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { HOUR, startOld } from '#test/support/versioned-orders.ts'

const charge = activity(async (_: ActivityArguments<string>) => {})
const shared = { type: 'plan', actors: { charge } }
const MONTH_ENDS = z.object({})

const v1 = defineWorkflow({
  ...shared,
  version: '1',
  events: { MONTH_ENDS, NOTE: z.object({ text: z.string() }) },
  *run({ charge, receive, continueAsNew }, { month }: { month: number }) {
    yield* charge(`month ${month} by v1`)
    yield* receive('MONTH_ENDS')
    yield* continueAsNew({ month: month + 1 })
  },
})

function v2With(month: z.ZodNumber, text: z.ZodString, upgradeAt?: 'continueAsNew') {
  return defineWorkflow({
    ...shared,
    version: '2',
    previous: [v1],
    ...(upgradeAt && { upgradeAt }),
    migrate: () => assert.fail('migrate is for a run that is under way'),
    input: z.object({ month, currency: z.string().default('EUR') }),
    events: { MONTH_ENDS, NOTE: z.object({ text, id: z.string().default(() => new Date().toISOString()) }) },
    context: { currency: '' },
    attributes: ({ context }) => context,
    *run({ charge, receive, reply, continueAsNew, context }, { month, currency }) {
      context.currency = currency
      yield* charge(`month ${month} by v2 in ${currency}`)
      for (;;) {
        const event = yield* receive(['MONTH_ENDS', 'NOTE'])
        if (event.type === 'MONTH_ENDS') return yield* continueAsNew({ month: month + 1, currency })
        reply(event, `${event.text} ${event.id.length}`)
        yield* charge(`${event.text} ${event.id.length}`)
      }
    },
  })
}

const v2 = v2With(z.number(), z.string(), 'continueAsNew')

function charges(rt: VirtualTimeRuntime): unknown[] {
  return rt.calls('charge').map(({ input }) => input)
}

function differencesUnder(rt: VirtualTimeRuntime, definition: AnyDefinition) {
  const { shard, service } = rt.engine
  return verifyJournal(shard.journal, new Bindings([definition]), service.limits).differences
}

test('each month is charged once, the next by the new code, in the step that ends the old run', async () => {
  await using rt = await engineFixture([v2], { digestEvery: 1 })
  const plan = rt.actor(v2, 'ann')
  await startOld(rt, 'plan/ann', { month: 1 })
  const before = await plan.waitFor('#MONTH_ENDS')
  const { snapshot } = await plan.ask({ type: 'MONTH_ENDS' })
  assert.deepEqual([before.version, snapshot.version, snapshot.seq], ['1', '2', before.seq + 1])
  await plan.waitFor('#MONTH_ENDS')
  await rt.crash()
  await plan.ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
  assert.deepEqual(charges(rt), ['month 1 by v1', 'month 2 by v2 in EUR', 'month 3 by v2 in EUR'])
  assert.equal(await rt.count(v2, { version: '2', where: { currency: 'EUR' } }), 1)
  assert.equal((await plan.getSnapshot({ atSeq: before.seq }))?.version, '1')
  assert.equal((await plan.getSnapshot({ atSeq: snapshot.seq + 1 }))?.context.currency, 'EUR')
  assertReplays(rt)
  assert.deepEqual(differencesUnder(rt, v2With(z.number().max(0), z.string())), [])
  assert.equal((await plan.reset({ toSeq: before.seq, reason: 'back', rerun: true })).snapshot.version, '1')
  assertReplays(rt)
})

test('without the option a workflow stays on its version, and a later option changes no replay', async () => {
  const plain = v2With(z.number(), z.string())
  await using rt = await engineFixture([plain], { digestEvery: 1 })
  const plan = rt.actor(plain, 'ann')
  await startOld(rt, 'plan/ann', { month: 1 })
  await plan.waitFor('#MONTH_ENDS')
  await plan.ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
  assert.deepEqual(charges(rt), ['month 1 by v1', 'month 2 by v1'])
  assert.deepEqual(differencesUnder(rt, v2), [])
})

test('waiting calls and delayed events reach the new code as its schemas return them', async () => {
  await using rt = await engineFixture([v2], { digestEvery: 1 })
  const plan = rt.actor(v2, 'ann')
  await startOld(rt, 'plan/ann', { month: 1 })
  const { seq } = await plan.waitFor('#MONTH_ENDS')
  await plan.send({ type: 'NOTE', text: 'late' }, { delayMs: HOUR })
  const called = plan.call({ type: 'NOTE', text: 'early' })
  await plan.waitFor(snapshot => snapshot.seq === seq + 2)
  await plan.send({ type: 'MONTH_ENDS' })
  assert.equal(await called, 'early 24')
  await rt.advance(HOUR)
  assert.deepEqual(charges(rt).slice(2), ['early 24', 'late 24'])
  assert.deepEqual(differencesUnder(rt, v2With(z.number(), z.string().max(0))), [])
})

test('while its input does not pass, it continues on the old version and says so', async () => {
  const strict = v2With(z.number().min(3), z.string(), 'continueAsNew')
  const logger = listeningLogger()
  await using rt = await engineFixture([strict], { digestEvery: 1 }, logger)
  const plan = rt.actor(strict, 'ann')
  await startOld(rt, 'plan/ann', { month: 1 })
  await plan.waitFor('#MONTH_ENDS')
  for (const _ of [1, 2]) await plan.ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
  assert.deepEqual(charges(rt), ['month 1 by v1', 'month 2 by v1', 'month 3 by v2 in EUR'])
  assert.equal(logger.logged.length, 1)
  assert.match(logger.logged[0]!, /continues on version 1.*its input to match its schema in version 2.*month/)
  assertReplays(rt)
})

test('an event that does not pass keeps the workflow on the old version, and is not lost', async () => {
  const strict = v2With(z.number(), z.string().min(5), 'continueAsNew')
  const logger = listeningLogger()
  await using rt = await engineFixture([strict], {}, logger)
  const plan = rt.actor(strict, 'ann')
  await startOld(rt, 'plan/ann', { month: 1 })
  await plan.waitFor('#MONTH_ENDS')
  await plan.send({ type: 'NOTE', text: 'hi' })
  for (const _ of [1, 2]) await plan.ask({ type: 'MONTH_ENDS' }, { until: '#MONTH_ENDS' })
  assert.equal((await plan.getSnapshot())?.version, '1')
  assert.deepEqual(
    logger.logged.map(message => /the event 'NOTE' in its mailbox.*text/.test(message)),
    [true, true],
  )
})

test("the old run's clean-up ends on the old version, and the new run's child has the new one", async () => {
  const [log, released] = [[] as string[], gate()]
  const note = activity(async ({ input }: ActivityArguments<string>) => {
    if (input.startsWith('release')) await released.opened
    log.push(input)
  })
  const lease = (version: string) =>
    defineWorkflow({
      type: 'lease',
      actors: { note },
      *run({ note, sleep }) {
        yield* note(`take ${version}`)
        try {
          yield* sleep(2 * HOUR)
        } finally {
          yield* note(`release ${version}`)
        }
      },
    })
  const old = defineWorkflow({
    type: 'holder',
    version: '1',
    actors: { lease: lease('1') },
    *run({ lease, begin, sleep, continueAsNew }) {
      yield* begin(lease())
      yield* sleep(HOUR)
      yield* continueAsNew()
    },
  })
  const holder = defineWorkflow({
    type: 'holder',
    version: '2',
    previous: [old],
    upgradeAt: 'continueAsNew',
    actors: { lease: lease('2') },
    *run({ lease }) {
      yield* lease()
    },
  })
  await using rt = await engineFixture([holder], { digestEvery: 1 })
  await startOld(rt, 'holder/h')
  await rt.advance(HOUR)
  assert.equal((await rt.actor(holder, 'h').getSnapshot())?.version, '1')
  released.open()
  await rt.actor(holder, 'h').waitFor(({ version }) => version === '2')
  await rt.advance(HOUR)
  assert.deepEqual(log, ['take 1', 'release 1', 'take 2'])
  assertReplays(rt)
})

test('the option takes only its one value', () => {
  assert.throws(() => defineWorkflow({ type: 'plan', upgradeAt: 'start' as never, *run() {} }), {
    code: 'InvalidDefinition',
    message: /upgradeAt.*expected 'continueAsNew', found 'start'/,
  })
})
