/** The tools `begin`, `shield` and `log`, and steps that end late: what the reference interpreter does not judge. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import {
  type ActivityOptions,
  type AnyDefinition,
  activity,
  type BackgroundTask,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  starts,
} from '#runtime/index.ts'
import { assertReplays, engineFixture, gate, historyOf } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

const echo = activity(async ({ input }: { input: string }) => input)

async function fixture(t: TestContext, actors: readonly AnyDefinition[], limits = {}) {
  const lines: [level: string, message: string, fields: object][] = []
  const at = (level: string) => (fields: object, message: string) => void lines.push([level, message, fields])
  const logger = { info: at('info'), warn: at('warn'), error: at('error') }
  const rt = await engineFixture(actors, limits, logger)
  t.after(() => rt.stop())
  return { rt, lines }
}

suite('begin', () => {
  test('within all, the tasks belong to the code that waits for the all', async t => {
    const flow = defineWorkflow({
      type: 'flow',
      actors: { echo },
      *run({ echo, begin, all }) {
        return yield* all(yield* all(['a', 'b'].map(text => begin(echo(text)))))
      },
    })
    const handle = (await fixture(t, [flow])).rt.actor(flow, 'f')
    await handle.start()
    assert.deepEqual((await handle.output()) satisfies string[], ['a', 'b'])
  })

  test('a task may stop itself; waiting for itself and an async function are mistakes', async t => {
    const flow = defineWorkflow({
      type: 'flow',
      *run({ begin, sleep }, how: 'stop' | 'await' | 'async') {
        if (how === 'async') yield* begin((async () => {}) as never)
        const task: BackgroundTask<void> = yield* begin(function* () {
          yield* sleep(1)
          if (how === 'await') yield* task
          task.stop()
          yield* sleep(1_000)
        })
        yield* task
      },
    })
    const { rt } = await fixture(t, [flow])
    await assert.rejects(rt.actor(flow, 'async').start('async'), /write yield\* begin\(function\*/)
    for (const how of ['stop', 'await'] as const) await rt.actor(flow, how).start(how)
    await rt.advance(1)
    await assert.rejects(rt.actor(flow, 'stop').output(), /the task was stopped/)
    await assert.rejects(rt.actor(flow, 'await').output(), /deadlock/)
  })

  test('the error of a task that nothing waits for is logged at once', async t => {
    const flow = defineWorkflow({
      type: 'flow',
      *run({ begin, sleep }) {
        yield* begin(function* () {
          yield* sleep(1)
          throw new Error('it broke')
        })
        yield* sleep(1_000)
      },
    })
    const { rt, lines } = await fixture(t, [flow])
    await rt.actor(flow, 'f').start()
    await rt.advance(1)
    assert.match(JSON.stringify(lines), /warn.*a task of begin failed.*flow\/f.*it broke/)
  })
})

test('an upgrade waits for a shield', async t => {
  const old = defineWorkflow({
    type: 'flow',
    version: '1',
    *run({ shield, sleep }) {
      yield* shield(sleep(1_000))
    },
  })
  const newer = defineWorkflow({ type: 'flow', version: '2', previous: [old], migrate: () => {}, *run() {} })
  const { rt } = await fixture(t, [newer])
  await rt.engine.service.submit({
    kind: 'start',
    commandId: 's',
    target: 'flow/f',
    input: undefined,
    version: '1',
  })
  await assert.rejects(rt.actor(newer, 'f').upgrade({ timeoutMs: 0 }), /it is running a shield/)
})

test('log writes each line once, with the values that it had then', async t => {
  const flow = defineWorkflow({
    type: 'flow',
    types: { events: {} as { type: 'GO' } },
    *run({ log, receive }) {
      const items = ['tea']
      log.info({ items }, 'has %d', items.length)
      items.push('milk')
      yield* receive('GO')
      log.child({ part: 2 }).warn('went')
      yield* receive('GO')
    },
  })
  const { rt, lines } = await fixture(t, [flow])
  const handle = rt.actor(flow, 'f')
  await handle.start()
  await rt.crash()
  await handle.send({ type: 'GO' })
  await handle.reset({ toSeq: 2, reason: 'a test' })
  await handle.send({ type: 'GO' })
  assertReplays(rt)
  assert.deepEqual(lines, [
    ['info', 'has 1', { actor: 'flow/f', items: ['tea'] }],
    ['warn', 'went', { actor: 'flow/f', part: 2 }],
  ])
})

test('actors named log, reply, begin and shield replace the tools, in the types too', async t => {
  const flow = defineWorkflow({
    type: 'flow',
    actors: { log: echo, reply: echo, begin: echo, shield: echo },
    *run({ log, reply, begin, shield }) {
      // @ts-expect-error: it is not the logger
      void log.info
      return yield* log(yield* reply(yield* begin(yield* shield('a'))))
    },
  })
  const handle = (await fixture(t, [flow])).rt.actor(flow, 'f')
  await handle.start()
  assert.equal((await handle.output()) satisfies string, 'a')
})

suite("onStop: 'wait'", () => {
  /** Its attempts end when the test lets them, with an error that would be retried. */
  async function stopped(t: TestContext, items: string[], options: ActivityOptions = {}, limits = {}) {
    const calls: string[] = []
    const end = gate()
    const reserve = activity(
      async ({ input, signal }) => {
        calls.push(`${input} began`)
        signal.addEventListener('abort', () => calls.push(`${input} aborted`))
        await end.opened
        calls.push(`${input} ended`)
        throw signal.reason ?? new Error('it broke')
      },
      { onStop: 'wait', ...options },
    )
    const flow = defineWorkflow({
      type: 'flow',
      actors: {
        one: reserve,
        many: each(reserve, { concurrency: 2 }),
        release: activity(async () => calls.push('release')),
      },
      *run({ one, many, release }) {
        try {
          yield* items.length === 1 ? one(items[0]) : many(items)
        } finally {
          yield* release()
        }
      },
    })
    const { rt, lines } = await fixture(t, [flow], limits)
    const handle = rt.actor(flow, 'f')
    await handle.start()
    await until(() => calls[0])
    const finish = async () => {
      assert.equal((await handle.waitFor('done')).status, 'stopped')
      assertReplays(rt)
      return calls
    }
    return { rt, lines, handle, end, finish, cancel: () => handle.cancel('a test') }
  }

  for (const options of [{}, { once: true }, { concurrency: 1 }]) {
    test(`aborts the attempt, waits for it and does not retry it: ${JSON.stringify(options)}`, async t => {
      const { rt, lines, handle, end, finish, cancel } = await stopped(t, ['a'], options)
      await cancel()
      await rt.advance(0)
      end.open()
      // The service of a call with `once` may still carry out the aborted request, so the release waits for a minute.
      if ('once' in options) {
        await rt.advance('59s')
        assert.equal((await handle.getSnapshot())?.status, 'active')
        await rt.advance('1s')
      }
      assert.deepEqual(await finish(), ['a began', 'a aborted', 'a ended', 'release'])
      assert.deepEqual(
        lines.map(line => Object(line)[1]),
        'once' in options ? ['a call is in doubt'] : [],
      )
    })

    test(`does not repeat an attempt that a crash has ended: ${JSON.stringify(options)}`, async t => {
      const { rt, finish, cancel } = await stopped(t, ['a'], options)
      await cancel()
      await rt.crash()
      assert.deepEqual(await finish(), ['a began', 'a aborted', 'release'])
    })
  }

  test('begins no item that waits for its turn or for a slot', async t => {
    const { end, finish, cancel } = await stopped(t, ['a', 'b', 'c'], {}, { activitiesRunningMax: 1 })
    await cancel()
    end.open()
    assert.deepEqual(await finish(), ['a began', 'a aborted', 'a ended', 'release'])
  })

  test('does not wait for a retry', async t => {
    const { rt, end, finish, cancel } = await stopped(t, ['a'])
    end.open()
    await rt.advance(0)
    await cancel()
    assert.deepEqual(await finish(), ['a began', 'a ended', 'release'])
  })

  test('waits no longer than the attempt may take', async t => {
    const { rt, finish, cancel } = await stopped(t, ['a'], { attemptMs: 1_000 })
    await cancel()
    await rt.advance(1_000)
    assert.deepEqual(await finish(), ['a began', 'a aborted', 'release'])
  })
})

test('a stopped each of an each waits for the clean-up of the innermost workflows', async t => {
  const item = defineWorkflow({
    type: 'item',
    *run({ sleep }, _: number) {
      try {
        yield* sleep(60_000)
      } finally {
        yield* sleep(1_000)
      }
    },
  })
  const flow = defineWorkflow({
    type: 'flow',
    actors: { grid: each(each(item) as never) },
    *run({ grid }) {
      yield* grid([[1, 2], [3]] as never)
    },
  })
  const { rt } = await fixture(t, [flow])
  const handle = rt.actor(flow, 'f')
  await handle.start()
  await handle.cancel('a test')
  await rt.advance(999)
  assert.equal((await handle.getSnapshot())?.status, 'active')
  await rt.advance(1)
  assert.equal((await handle.getSnapshot())?.status, 'stopped')
  assertReplays(rt)
})

test('cancel gives a machine its cancelEvent, ends a store at once, and counts once for an id', async t => {
  const machine = createMachine({ initial: 'on', states: { on: { on: { QUIT: 'off' } }, off: {} } })
  const polite = defineMachine({ type: 'polite', machine, cancelEvent: { type: 'QUIT' } })
  const plain = defineStore({ type: 'plain', store: { context: {}, on: {} } })
  const { rt } = await fixture(t, [polite, plain])
  const [first, second] = [rt.actor(polite, 'a'), rt.actor(plain, 'a')]
  await assert.rejects(first.cancel('too early'), { code: 'NotFound' })
  for (const handle of [first, second]) {
    await handle.start(undefined)
    await handle.cancel('a test', { id: 'c' })
    assert.equal((await handle.cancel('a test', { id: 'c' })).duplicate, true)
  }
  assert.equal((await first.getSnapshot())?.value, 'off')
  assert.equal((await second.getSnapshot())?.status, 'stopped')
  assert.match(JSON.stringify(await historyOf(second)), /"type":"cancel","reason":"a test"/)
  assertReplays(rt)
})

test('a start without waiting reports an actor that fails to start, and the option cancel', async t => {
  const broken = defineMachine({
    type: 'broken',
    machine: createMachine({
      context: () => {
        throw new Error('it broke')
      },
    }),
  })
  const flow = defineWorkflow({
    type: 'flow',
    actors: { start: starts(broken, { wait: false }) },
    *run({ start, allSettled }) {
      // @ts-expect-error: such an actor is never cancelled
      return yield* allSettled([start({ key: 'a' }), start({ key: 'b', cancel: 'wait' })])
    },
  })
  const { rt } = await fixture(t, [flow, broken])
  await rt.actor(flow, 'f').start()
  const reasons = (await rt.actor(flow, 'f').output()).map(
    one => one.status === 'rejected' && one.reason.message,
  )
  assert.match(reasons.join(), /it broke,cancel: not allowed/)
  assertReplays(rt)
})
