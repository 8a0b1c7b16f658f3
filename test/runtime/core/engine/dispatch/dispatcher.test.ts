/** What is written to the log after a commit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, log } from 'xstate'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

function collectingLogger() {
  const lines: unknown[] = []
  return {
    lines,
    info: (fields: object, message: string) => lines.push([message, fields]),
    warn() {},
    error() {},
  }
}

test("XState's log action writes its line once, and not in a replay", async () => {
  const machine = createMachine({
    context: { n: 1 },
    on: { PAY: { actions: [log('paid'), log(({ event }) => Reflect.get(event, 'cents'), 'amount'), log()] } },
  })
  const order = defineMachine({ type: 'order', version: '1', machine })
  const logger = collectingLogger()
  await using rt = await engineFixture([order], {}, logger)
  const [actor, event] = ['order/o', { type: 'PAY', cents: 9n }]
  await rt.actor(order, 'o').start({})
  await rt.actor(order, 'o').send(event)
  await rt.crash()
  assertReplays(rt)
  assert.deepEqual(logger.lines, [
    ['paid', { actor }],
    ['amount', { actor, value: 9n }],
    ['log', { actor, value: { context: { n: 1 }, event } }],
  ])
})

test('a workflow logs a value that has no fields as value', async () => {
  const values = [[1, 2], new Map([['a', 1]]), new URL('https://a.test')]
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ log, sleep }) {
      for (const value of values) log.info(value, 'seen')
      yield* sleep(1)
    },
  })
  const logger = collectingLogger()
  await using rt = await engineFixture([order], {}, logger)
  await rt.actor(order, 'o').start()
  await rt.advance(1)
  assert.deepEqual(
    logger.lines,
    values.map(value => ['seen', { actor: 'order/o', value }]),
  )
})
