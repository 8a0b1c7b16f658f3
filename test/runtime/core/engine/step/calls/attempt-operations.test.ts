import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import type { Limits } from '#actors/limits/limits.ts'
import { type ActivityOptions, activity, defineMachine } from '#machines/index.ts'
import { assertReplays, crashFor, engineFixture, suspendedBy } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'

/** A worker that hands every attempt to an external party, and records its token and `lastHeartbeat`. */
async function fixture(options: ActivityOptions = {}, limits: Partial<Limits> = {}) {
  const tokens: string[] = []
  const lasts: unknown[] = []
  let aborted = 0
  const worker = workerOf(async ({ token, elsewhere, lastHeartbeat, signal }) => {
    tokens.push(token)
    lasts.push(lastHeartbeat)
    signal.addEventListener('abort', () => aborted++)
    return elsewhere()
  }, options)
  const rt = await engineFixture([worker], limits)
  const w = rt.actor(worker, 'w')
  await w.start({})
  await rt.advance(0)
  return { rt, w, api: rt.engine.api, tokens, lasts, aborted: () => aborted }
}

const VOID = { name: 'AttemptOverError', code: 'NotFound' }

suite('an attempt that is completed externally', () => {
  test('survives a crash, occupies no slot, and is completed once by its token', async () => {
    for (const once of [false, true]) {
      const { rt, w, api, tokens, aborted } = await fixture({ attemptMs: 1_000_000, once })
      assert.equal(rt.engine.shard.host.runner.running, 0)
      assert.equal(aborted(), 0)
      await crashFor(rt, 10_000)
      await rt.advance(1_000)
      assert.equal(tokens.length, 1, 'it is not made again')
      const told = await api.complete({ token: tokens[0]!, output: { receipt: 7n } })
      assert.deepEqual((await w.getSnapshot())?.context.result, { receipt: 7n })
      await rt.crash()
      const again = await api.complete({ token: tokens[0]!, output: { receipt: 7n } })
      assert.deepEqual(again, { ...told, duplicate: true }, 'whose answer was lost is told the same')
      await assert.rejects(api.complete({ token: tokens[0]!, output: 'again' }), VOID)
      await assert.rejects(api.beat({ token: tokens[0]! }), VOID)
      assertReplays(rt)
      await rt.stop()
    }
  })

  test('is retried by its policy after an error; the next attempt gets the last heartbeat', async () => {
    const { rt, w, api, tokens, lasts } = await fixture({ retry: { attempts: 2, initialMs: 100 } })
    await api.beat({ token: tokens[0]!, details: { done: 40 } })
    await rt.crash()
    const failure = { token: tokens[0]!, error: { message: 'no', code: 'LATER' } }
    await api.complete(failure)
    await rt.advance(1_000)
    assert.equal((await api.complete(failure)).duplicate, true)
    assert.deepEqual(lasts, [undefined, { done: 40 }])
    await assert.rejects(api.complete({ token: tokens[0]!, output: 1 }), VOID)
    await api.complete({ token: tokens[1]!, error: { message: 'never', name: 'Fatal', retry: false } })
    const { error } = (await w.getSnapshot())!.context
    assert.deepEqual([error?.name, error?.message], ['Fatal', 'never'])
    assertReplays(rt)
    await rt.stop()
  })

  test('can fail with a cause and with retryAfterMs', async () => {
    const { rt, w, api, tokens } = await fixture({ retry: { attempts: 2, initialMs: 1 } })
    const error = { message: 'no', cause: { message: 'busy', code: 429 } }
    const badly = api.complete({ token: tokens[0]!, error: { message: 'no', retryAfterMs: Number.NaN } })
    await assert.rejects(badly, { code: 'InvalidEvent', message: /retryAfterMs/ })
    await api.complete({ token: tokens[0]!, error: { ...error, retryAfterMs: 5_000 } })
    await rt.advance(4_999)
    assert.equal(tokens.length, 1)
    await rt.advance(1)
    await api.complete({ token: tokens[1]!, error })
    const seen = (await w.getSnapshot())!.context.error
    assert.ok(seen instanceof Error && seen.cause instanceof Error)
    assert.deepEqual([seen.message, seen.cause.message], ['no', 'busy'])
    assertReplays(rt)
    await rt.stop()
  })

  test('recognizes a repeated completion only within the window of recent commands', async () => {
    const { rt, w, api, tokens } = await fixture({}, { recentCommandsMax: 2 })
    const told = { token: tokens[0]!, output: 1 }
    await api.complete(told)
    await w.send({ type: 'POKE' })
    assert.equal((await api.complete(told)).duplicate, true)
    await w.send({ type: 'POKE' })
    await assert.rejects(api.complete(told), VOID)
    await rt.stop()
  })

  test('repeats the reply to a completion, also if the machine ignored it or threw on it', async () => {
    const tokens: string[] = []
    const actors = {
      work: activity(async ({ token, elsewhere }) => {
        tokens.push(token)
        return elsewhere()
      }),
    }
    const fail = () => {
      throw new Error('not like this')
    }
    const deaf = setup({ actors }).createMachine({ id: 'deaf', invoke: { src: 'work' } })
    const failing = setup({ actors }).createMachine({
      id: 'failing',
      invoke: { src: 'work', onDone: { actions: assign(fail) } },
    })
    const definitions = [deaf, failing].map(machine => defineMachine({ machine, version: '1' }))
    const rt = await engineFixture(definitions)
    for (const one of definitions) await rt.actor(one, 'k').start(undefined)
    await rt.advance(0)
    const { api } = rt.engine
    const [first, second] = tokens.map(token => ({ token, output: 1 }))
    assert.equal((await api.complete(first!)).duplicate, false)
    assert.equal((await api.complete(first!)).duplicate, true)
    for (let n = 0; n < 2; n++) assert.equal((await api.complete(second!)).duplicate, n > 0)
    assert.equal(suspendedBy(rt, 'failing/k'), 'not like this')
    assert.equal((await api.deadLetters({})).length, 0)
    assertReplays(rt)
    await rt.stop()
  })

  test('is held once by a suspended actor, also if its repeat was stored before a crash', async () => {
    let token = ''
    const work = activity(async call => {
      token = call.token
      return call.elsewhere()
    })
    const fail = () => {
      throw new Error('not like this')
    }
    const machine = setup({ actors: { work } }).createMachine({
      id: 'failing',
      invoke: { src: 'work', onDone: { actions: assign(fail) } },
    })
    const failing = defineMachine({ machine, version: '1' })
    await using rt = await engineFixture([failing])
    await rt.actor(failing, 'k').start(undefined)
    await rt.advance(0)
    await rt.engine.api.complete({ token, output: 1 })
    const { host, journal } = rt.engine.shard
    const held = () => journal.read('failing/k')!.record.quarantine!.held
    // The poison detector leaves a command with `attempts`, and without its delivery.
    host.submit({ ...held()[0]!, attempts: 1 })
    await rt.advance(0)
    assert.equal(held().length, 1)
    assertReplays(rt)
  })

  test('fails after heartbeatMs or attemptMs, in the time of the actor and across crashes', async () => {
    const { rt, w, api, tokens, lasts } = await fixture({
      retry: { attempts: 2, initialMs: 1 },
      heartbeatMs: 1_000,
      attemptMs: 5_000,
    })
    for (let n = 0; n < 3; n++) {
      await rt.advance(900)
      await api.beat({ token: tokens[0]!, details: n })
    }
    await rt.crash()
    assert.equal(tokens.length, 1)
    await rt.advance(1_100)
    assert.deepEqual([tokens.length, lasts.at(-1)], [2, 2])
    for (let n = 0; n < 8; n++) {
      await rt.advance(900)
      await api.beat({ token: tokens[1]! }).catch(() => {})
    }
    const seen = (await w.getSnapshot())!
    assert.deepEqual([seen.value, seen.context.error?.code], ['failed', 'Timeout'])
    assert.match(seen.context.error?.message ?? '', /no result in time/)
    assertReplays(rt)
    await rt.stop()
  })

  test('refuses an invalid token or result, and the token of a terminated actor', async () => {
    const { rt, api, tokens } = await fixture()
    const [token = ''] = tokens
    await assert.rejects(api.complete({ token: 'nonsense' }), { code: 'InvalidEvent' })
    await assert.rejects(api.complete({ token, output: 1, error: { message: 'x' } }), {
      code: 'InvalidEvent',
    })
    await assert.rejects(api.complete({ token, error: 'x' as never }), { code: 'InvalidEvent' })
    await assert.rejects(api.complete({ token, output: () => {} }), { code: 'InvalidEvent' })
    await assert.rejects(api.beat({ token, details: () => {} }), { code: 'InvalidEvent' })
    await rt
      .actor(
        workerOf(async () => 1),
        'w',
      )
      .terminate('enough')
    await assert.rejects(api.complete({ token, output: 1 }), VOID)
    await rt.stop()
  })
})
