/** Generated errors arrive with all that the manual promises, on every path. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { assign, createMachine, setup } from 'xstate'
import { decode, decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import { errorOf, fromWireError, stepFailed, storedError, toWireError } from '#actors/errors/wire-error.ts'
import { activity, calls, defineMachine, defineWorkflow, each, starts } from '#runtime/index.ts'
import { fewRuns } from '#test/support/effort.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { fieldsIn, type Generated, generatedError } from '#test/support/generated-errors.ts'
import { until } from '#test/support/until.ts'

test('an error is the same after it was stored, sent, kept as a value, and thrown again', async () => {
  const property = fc.property(generatedError, ({ thrown, kept }) => {
    const stored = storedError(thrown).error
    const caught = errorOf(decode(encode(stored)) as typeof stored)
    const sent = fromWireError(decodeReceived(encode(toWireError(stepFailed('a/b', 1, stored)))))
    for (const arrived of [caught, sent?.cause, decode(encode(caught)), errorOf(toErrorValue(caught))])
      assert.deepEqual(fieldsIn(arrived), kept)
    assert.deepEqual(toErrorValue(stored), stored)
  })
  await fc.assert(property, { seed: 1, numRuns: fewRuns(1_500) })
})

/** Each actor's input is the index of its error. */
function actorsOf(errors: readonly Generated[], tokens: Map<number, string>) {
  const fail = (index: number): never => {
    throw errors[index]!.thrown
  }
  const once = { retry: { attempts: 1 } }
  const work = activity(async ({ input }: { input: number }) => fail(input), once)
  const outside = activity<never, number>(async ({ input, token, elsewhere }) => {
    tokens.set(input, token)
    return elsewhere()
  }, once)
  const child = defineWorkflow({
    type: 'child',
    version: '1',
    actors: { work },
    *run({ work }, index: number) {
      yield* work(index)
    },
  })
  const unhandling = setup({ types: { input: {} as number }, actors: { work } }).createMachine({
    context: ({ input }) => ({ index: input }),
    invoke: { src: 'work', input: ({ context }) => context.index },
  })
  const server = defineWorkflow({
    type: 'server',
    version: '1',
    types: { events: {} as { type: 'ASK'; index: number } },
    *run({ receive, reject }) {
      for (;;) {
        const call = yield* receive('ASK')
        reject(call, errors[call.index]!.thrown)
      }
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    actors: {
      work,
      outside,
      every: each(work),
      child: child.machine,
      unhandling,
      started: starts('child'),
      ask: calls(server),
    },
    *run({ work, outside, every, child, unhandling, started, ask, allSettled, receive }, index: number) {
      const [worker, call, ...others] = (yield* allSettled([
        outside(index),
        ask({ key: 's', event: { type: 'ASK', index } }),
        work(index),
        child(index),
        unhandling(index),
        started({ key: `${index}`, input: index }),
      ])).map(one => (one as PromiseRejectedResult).reason)
      const [item] = yield* every([index])
      yield* receive('GO')
      return [worker, call.cause, ...others, (item as PromiseRejectedResult).reason]
    },
  })
  const catching = setup({
    types: { input: {} as number, context: {} as { index: number; error?: unknown } },
    actors: { work },
  }).createMachine({
    context: ({ input }) => ({ index: input }),
    invoke: {
      src: 'work',
      input: ({ context }) => context.index,
      onError: { actions: assign({ error: ({ event }) => event.error }) },
    },
  })
  const throwing = createMachine({ on: { FAIL: { actions: assign(({ event }) => fail(event.index)) } } })
  return {
    child,
    server,
    parent,
    catching: defineMachine({ type: 'catching', version: '1', machine: catching }),
    unhandling: defineMachine({ type: 'unhandling', version: '1', machine: unhandling }),
    throwing: defineMachine({
      type: 'throwing',
      version: '1',
      machine: throwing,
      create: () => undefined,
    }),
  }
}

test('an error arrives at a workflow, a machine, a parent, a caller and a client, also after a crash', async () => {
  const errors = await fc.sample(generatedError, { seed: 2, numRuns: fewRuns(100) })
  const tokens = new Map<number, string>()
  const actors = actorsOf(errors, tokens)
  const { child, server, parent, catching, unhandling, throwing } = actors
  await using rt = await engineFixture(Object.values(actors))
  await rt.actor(server, 's').start()
  for (const [index, { thrown }] of errors.entries()) {
    await rt.actor(parent, `${index}`).start(index)
    await rt.actor(catching, `${index}`).start(index)
    await rt.actor(unhandling, `${index}`).start(index)
    await rt.attempt(await until(() => tokens.get(index))).fail(thrown as Error)
  }
  await rt.advance(0)
  await rt.crash()

  const causeOf = (request: Promise<unknown>) => request.catch((error: Error) => error.cause)
  for (const [index, { kept }] of errors.entries()) {
    const key = `${index}`
    await rt.actor(parent, key).send({ type: 'GO' })
    const arrived = [
      ...(await rt.actor(parent, key).output()),
      (await rt.actor(catching, key).waitFor(({ context }) => context.error !== undefined)).context.error,
      await causeOf(rt.actor(child, key).output()),
      await causeOf(rt.actor(unhandling, key).output()),
      await causeOf(rt.actor(server, 's').call({ type: 'ASK', index })),
      await causeOf(rt.actor(throwing, key).send({ type: 'FAIL', index })),
    ]
    assert.equal(arrived.length, 12)
    // A machine gets values as they were thrown, which the tests of the executors compare with XState.
    for (const [path, error] of arrived.entries())
      if (path !== 7) assert.deepEqual({ index, path, error: fieldsIn(error) }, { index, path, error: kept })
  }
  assertReplays(rt)
})
