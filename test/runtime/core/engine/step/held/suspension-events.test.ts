/** Which events wait for the fix of a bug in a machine or store that has no `onBug`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { z } from 'zod'
import { asks, defineMachine, defineStore, defineWorkflow, sends } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  deadLetters,
  engineFixture,
  listeningLogger,
  sendUnawaited,
} from '#test/support/engine-fixture.ts'

const Entry = z.object({ n: z.number() })

/** An account that throws `error` on the entry 1. */
function accountWith(error: Error | undefined, options = {}) {
  const book = ({ entries }: { entries: number[] }, { n }: { n: number }) => {
    if (error !== undefined && n === 1) throw error
    return { entries: [...entries, n] }
  }
  return defineStore({
    type: 'account',
    version: '1',
    create: () => undefined,
    selectors: { entries: ({ context }) => context.entries },
    store: { context: { entries: [] as number[] }, on: { book } },
    ...options,
  })
}

const payday = defineWorkflow({
  type: 'payday',
  version: '1',
  actors: { tell: sends('account'), ask: asks('account', 'entries') },
  *run({ tell, ask }) {
    yield* tell({ key: 'a', event: { type: 'book', n: 1 } as never })
    return yield* ask({ key: 'a', event: { type: 'book', n: 2 } as never })
  },
})

for (const [error, entries] of [
  [new TypeError('slip'), [1, 2]],
  [new RangeError('slip'), [1, 2]],
  [new SyntaxError('slip'), [1, 2]],
  [new Error('wrapped', { cause: new ReferenceError('slip') }), [1, 2]],
  [new Error('refused on purpose'), [2]],
] as const)
  test(`after ${error} on an actor's message, a later ask gets ${entries}`, async () => {
    const actors = [accountWith(error), payday]
    await using rt = new VirtualTimeRuntime({ actors, logger: listeningLogger() })
    await rt.actor(payday, 'p').start()
    await rt.advance('1h')
    await rt.deploy({ actors: [accountWith(undefined), payday] })
    await rt.advance('1h')
    assert.deepEqual(await rt.actor(payday, 'p').output(), entries)
    assert.equal(deadLetters(rt).length, 2 - entries.length)
  })

for (const [name, options, entries] of [
  ['the option events', { events: { book: Entry } }, [1, 2]],
  ['the option schemas', { schemas: { events: { book: Entry } } }, [1, 2]],
  ['no schema', {}, [2]],
] as const)
  for (const isDelayed of [false, true])
    test(`with ${name}, a bug on a ${isDelayed ? 'delayed' : 'published'} event leaves ${entries}`, async () => {
      const broken = accountWith(new TypeError('slip'), options)
      await using rt = await engineFixture([broken])
      const account = rt.actor(broken, 'a')
      await assert.rejects(account.send({ type: 'book', n: 1 }), { code: 'StepFailed' })
      for (const n of [1, 2])
        if (isDelayed) await account.send({ type: 'book', n }, { delayMs: n })
        else await sendUnawaited(rt.engine, 'account/a', { type: 'book', n })
      await rt.advance('1m')
      await rt.deploy({ actors: [accountWith(undefined, options)] })
      await rt.advance('1m')
      assert.deepEqual(Object(await rt.engine.api.get({ address: 'account/a' })).context.entries, entries)
    })

for (const executor of ['compiled', 'reference'] as const)
  test(`a RangeError in a guard of a ${executor} machine is a bug`, async () => {
    const guard = () => new Date(Number.NaN).toISOString() !== ''
    const machine = createMachine({ id: 'account', on: { book: { guard } } })
    const account = defineMachine({ machine, version: '1', create: () => undefined, executor })
    await using rt = await engineFixture([account, payday])
    await rt.actor(payday, 'p').start()
    await rt.advance('1m')
    assert.ok(rt.engine.shard.journal.read('account/a')?.record.quarantine?.suspension)
    assertReplays(rt)
  })

test("the option schemas does not vouch for a child's event, since it has not checked that event", async () => {
  const part = createMachine({ on: { book: { actions: assign(() => Object(undefined).fees.total) } } })
  const machine = createMachine({ id: 'account', invoke: { id: 'part', src: part } })
  const account = defineMachine({ machine, version: '1', schemas: { events: { book: Entry } } as never })
  await using rt = await engineFixture([account])
  await rt.actor(account, 'a').start()
  await sendUnawaited(rt.engine, 'account/a/part', { type: 'book' })
  assert.deepEqual(
    deadLetters(rt).map(({ error }) => error.name),
    ['TypeError'],
  )
})
