/** What operators see of a failed task, and what they can do about it. The workflow model judges the general case. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyDefinition, activity, defineWorkflow } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, retryFailed } from '#test/support/engine-fixture.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

type Add = { type: 'ADD'; sku: string }

function shop(t: TestContext) {
  const soldOut = new Set(['gone'])
  const reserve = activity(
    async ({ input }: { input: string }) => {
      if (soldOut.has(input)) throw new Error('sold out')
    },
    { retry: { attempts: 1 } },
  )
  const cart = defineWorkflow({
    type: 'cart',
    types: { events: {} as Add | { type: 'PAY' } },
    actors: { reserve },
    *run({ reserve, receive, reply, begin, sleep }, tasks: 'one' | 'many' | 'pairs' = 'one') {
      function* add(event: Add) {
        yield* reserve(event.sku)
        reply(event, 'added')
      }
      while (tasks === 'many') yield* begin(add(yield* receive('ADD')))
      while (tasks === 'pairs') {
        const event = yield* receive('ADD')
        yield* begin(reserve('gone'))
        yield* begin(function* () {
          yield* sleep('1s')
          if (event.sku !== 'ignored') yield* add(event)
        })
      }
      yield* begin(function* () {
        for (;;) yield* add(yield* receive('ADD'))
      })
      yield* sleep('1000d')
    },
  })
  const reports: string[] = []
  const rt = new VirtualTimeRuntime({
    actors: [cart],
    logger: { warn() {}, error() {} },
    onActorError: ({ kind, error }) => reports.push(`${kind}: ${error.message}`),
  })
  t.after(() => rt.stop())
  const handle = rt.actor(cart, 'c')
  const add = (sku: string) => handle.call({ type: 'ADD', sku }, { id: sku })
  return { rt, cart, handle, add, reports, soldOut }
}

test('a handler that fails is a problem at once, and serves its caller after a retry', async t => {
  const { rt, handle, add, soldOut } = shop(t)
  await handle.start('one')
  await assert.rejects(add('gone'), { code: 'NotHandled', message: /sold out/ })
  await assert.rejects(add('tea'), { code: 'NotHandled' })
  const { problems } = await rt.engine.service.api.problems({})
  assert.deepEqual(
    problems.map(({ kind, message }) => [kind, message]),
    [['failed', 'sold out']],
  )

  soldOut.clear()
  assert.equal((await retryFailed(rt, 'cart')).applied, 1)
  assert.deepEqual([await add('gone'), await add('tea')], ['added', 'added'])
  assertReplays(rt)
})

test('a handler that fails on an event is reported, and the next call fails the workflow, also after a crash', async t => {
  const { rt, handle, add, reports } = shop(t)
  await handle.start('one')
  await handle.send({ type: 'ADD', sku: 'gone' })
  await rt.advance(0)
  assert.deepEqual(reports, ['activity: sold out', 'task: sold out'])
  await rt.crash()
  await assert.rejects(add('tea'), { code: 'NotHandled' })
  await assert.rejects(handle.output(), /sold out/)
  assertReplays(rt)
})

test('with a task for each call, only the call of the failed one is rejected', async t => {
  const { rt, handle, add } = shop(t)
  await handle.start('many')
  await assert.rejects(add('gone'), { code: 'NotHandled', message: /sold out/ })
  await rt.crash()
  assert.equal(await add('tea'), 'added')
  assertReplays(rt)
})

test('with two tasks for a call, of which one fails, it is rejected only if the other ends without a reply', async t => {
  const { rt, handle, add } = shop(t)
  await handle.start('pairs')
  const answers = Promise.all(['tea', 'ignored'].map(sku => add(sku).catch(error => error.cause.message)))
  await rt.advance('2s')
  assert.deepEqual(await answers, ['added', 'sold out'])
  assertReplays(rt)
})

test('a caller that a task has left waiting in format 5 gets its error at the next step in format 6', t => {
  const run = new SteppedWorkflow(shop(t).cart as AnyDefinition, 5)
  const call = (id: string) =>
    run.step({ type: 'event', event: { type: 'ADD', sku: id }, call: { id, hash: id } })
  call('gone')
  run.step({ type: 'error', id: 'reserve', error: { name: 'Error', message: 'sold out' } })
  call('tea')
  assert.equal(run.snapshot.status, 'active')
  run.format = 6
  call('milk')
  assert.equal((run.snapshot.error as Error).message, 'sold out')
})

for (const when of ['before', 'after'] as const)
  test(`a call that the code receives ${when} an unrelated task has failed is served later`, async t => {
    const desk = defineWorkflow({
      type: 'desk',
      types: { events: {} as { type: 'ASK' } },
      *run({ begin, receive, reply, sleep, allSettled }) {
        const early = when === 'before' ? yield* receive('ASK') : undefined
        const reminder = yield* begin(function* () {
          yield* sleep(1)
          throw new Error('no mail')
        })
        yield* sleep('1s')
        reply(early ?? (yield* receive('ASK')), 'served')
        yield* allSettled([reminder])
      },
    })
    const rt = new VirtualTimeRuntime({ actors: [desk], logger: { warn() {}, error() {} } })
    t.after(() => rt.stop())
    const handle = rt.actor(desk, 'd')
    await handle.start()
    const answer = handle.call({ type: 'ASK' }).catch(String)
    await rt.advance('2s')
    assert.equal(await answer, 'served')
    assertReplays(rt)
  })
