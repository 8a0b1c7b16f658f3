/** When an actor's code throws on a result, the error is reported and no caller waits forever. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { activity, asks, defineMachine, defineWorkflow, each } from '#runtime/index.ts'
import {
  assertReplays,
  crashFor,
  deadLetters,
  engineFixture,
  historyOf,
  suspendedBy,
} from '#test/support/engine-fixture.ts'

const counter = defineMachine({
  type: 'counter',
  machine: setup({}).createMachine({ on: { ADD: {} } }),
  create: () => undefined,
  selectors: { text: () => 'not { json' },
})

const actors = {
  activity: activity<string, unknown>(async () => 'not { json'),
  ask: asks<{ type: 'ADD' }, string>('counter', 'text'),
  each: each(activity<string, number>(async () => 'not { json')),
  child: setup({}).createMachine({
    initial: 'busy',
    states: { busy: { after: { 10: 'over' } }, over: { type: 'final' } },
    output: 'not { json',
  }),
}
const inputs = { activity: 1, ask: { key: 'c', event: { type: 'ADD' } }, each: [1, 2, 3], child: undefined }

interface Seen {
  readonly name: string
  readonly message: string
  readonly code?: string
  readonly cause?: { readonly code?: string }
}

/** A machine that stays in `asking` until the result arrives, and passes it to `read`, which fails. */
function readerOf(src: keyof typeof actors, read: (output: unknown) => unknown, onError?: object) {
  const machine = setup({
    types: { context: {} as { answer?: unknown; error?: Seen } },
    actors: { source: actors[src] as typeof actors.activity },
  }).createMachine({
    id: 'reader',
    context: {},
    initial: 'asking',
    states: {
      asking: {
        invoke: {
          src: 'source',
          input: inputs[src],
          onDone: { target: 'read', actions: assign({ answer: ({ event }) => read(event.output) }) },
          ...(onError === undefined ? {} : { onError }),
        },
      },
      read: {},
      failed: {},
    },
  })
  return defineMachine({ machine, version: '1' })
}

const asJson = (output: unknown) => JSON.parse(String(output)) as unknown
const tooLarge = () => 'x'.repeat(30_000)
const toFailed = {
  target: 'failed',
  actions: assign({ error: ({ event }: never) => (event as { error: Seen }).error }),
}

async function fixture(reader: ReturnType<typeof readerOf>) {
  const logged: string[] = []
  const note = (facts: object, message: string) => void logged.push(`${message} ${JSON.stringify(facts)}`)
  const rt = await engineFixture([reader, counter], { stateBytesMax: 20_000 }, { warn: note, error: note })
  const one = rt.actor(reader, 'r')
  await one.start(undefined)
  await rt.advance(60_000)
  return { rt, one, logged }
}

suite('a result that makes the state too large', () => {
  for (const src of Object.keys(actors) as (keyof typeof actors)[])
    test(`ends the invocation in its onError: ${src}`, async () => {
      const { rt, one, logged } = await fixture(readerOf(src, tooLarge, toFailed))
      const { value, context } = (await one.getSnapshot())!
      assert.equal(value, 'failed')
      assert.match(context.error?.message ?? '', /its state has 30\d+ bytes, at most 20000/)
      assert.deepEqual([context.error?.code, context.error?.cause?.code], ['StepFailed', 'InvalidEvent'])
      const failed = (await historyOf(one)).filter(entry => entry.outcome === 'failed')
      assert.deepEqual([failed.length, deadLetters(rt).length, failuresIn(logged)], [1, 1, 1])
      assert.match(logged[0] ?? '', /"actor":"reader\/r","entry":\d+,.*"invocation":/)
      assertReplays(rt)
      await crashFor(rt, 1_000)
      assert.equal((await one.getSnapshot())?.value, 'failed')
      await rt.stop()
    })

  const endings: Record<string, object | undefined> = {
    'there is no onError': undefined,
    'its onError does so too': { actions: assign({ answer: 'x'.repeat(30_000) }) },
  }
  for (const [what, onError] of Object.entries(endings))
    test(`rejects waiting callers with StepFailed if ${what}`, async () => {
      const { rt, one, logged } = await fixture(readerOf('activity', tooLarge, onError))
      for (const wait of [one.output(), one.waitFor('read')])
        await assert.rejects(wait, { code: 'StepFailed', actorId: 'reader/r', message: /its state/ })
      assert.equal((await one.getSnapshot())?.status, 'error')
      assert.ok(failuresIn(logged) >= 1 && deadLetters(rt).length === failuresIn(logged))
      assertReplays(rt)
      await rt.stop()
    })
})

test('an actor whose state has no space for an error still ends with that error', async () => {
  const full = defineWorkflow({
    type: 'full',
    version: '1',
    actors: { work: actors.activity },
    *run({ work }) {
      return yield* work(1)
    },
  })
  const machine = readerOf('activity', () => 'x'.repeat(300), {
    actions: assign({ error: ({ event }: never) => (event as { error: Seen }).error }),
  })
  for (const definition of [full, machine] as readonly (typeof full)[]) {
    const roomy = await engineFixture([definition])
    await roomy.actor(definition, 'f').start()
    const { length } = roomy.engine.shard.host.read(`${definition.type}/f`)!.record.state
    await roomy.stop()
    await using rt = await engineFixture([definition], { stateBytesMax: length + 5 })
    const one = rt.actor(definition, 'f')
    await one.start()
    await rt.advance(60_000)
    await assert.rejects(one.output(), { code: 'StepFailed', message: /its state has \d+ bytes/ })
    assertReplays(rt)
  }
})

for (const src of ['activity', 'ask', 'each', 'child'] as const)
  test(`a result that a machine throws on is held, and applied once the code is fixed: ${src}`, async t => {
    let read = asJson
    const { rt, one } = await fixture(readerOf(src, output => read(output), toFailed))
    t.after(() => rt.stop())
    assert.deepEqual([(await one.getSnapshot())?.value, deadLetters(rt)], ['asking', []])
    assert.match(suspendedBy(rt, one.id) ?? '', /JSON/)
    read = output => JSON.stringify(output)
    await crashFor(rt, 60_000)
    await rt.advance(0)
    assert.match(String((await one.waitFor('read')).context.answer), /not \{ json/)
    assertReplays(rt)
  })

/** Log lines about single failures, without the periodic count of dead letters. */
function failuresIn(logged: readonly string[]): number {
  return logged.filter(line => line.startsWith("an actor's code failed")).length
}
