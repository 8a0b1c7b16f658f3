/** The history keeps the input of each call, and the timeline shows stored values instead of those of today's code. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { tool } from 'ai'
import Database from 'better-sqlite3'
import { setup } from 'xstate'
import { z } from 'zod'
import type { Timeline } from '#actors/contract/timeline.ts'
import { behavior } from '#actors/model/definition.ts'
import { callsTools, says } from '#examples/agents/model-server.ts'
import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  type Runtime,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { all, BackupFixture } from '#test/support/bank.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until, untilEqual } from '#test/support/until.ts'

const echo = activity(async ({ input }: { input: unknown }) => (input === undefined ? 'nothing' : 'ok'))

/** Sends `sent` to an activity and to an inline step, and returns it. Only the code has that value. */
function sender(sent: unknown, options: { keepInput?: boolean } = {}) {
  return defineWorkflow({
    type: 'sender',
    version: '1',
    actors: { call: activity(async (_: { input: unknown }) => 'ok', options) },
    *run({ call }) {
      yield* call(sent)
      yield* step('inline', () => 'ok', { input: sent, ...options })
    },
  })
}

async function start(t: TestContext, actors: AnyDefinition[], options = {}) {
  const fixture = await BackupFixture.open(t, actors)
  return { fixture, runtime: await fixture.start('data', options) }
}

async function run(runtime: Runtime, definition: ReturnType<typeof sender>) {
  const actor = runtime.actor(definition, 'a')
  await actor.start()
  await actor.output()
  return actor
}

const read = async (runtime: Runtime, path: string) =>
  (await runtime.fetch(new Request(`http://localhost/actors/${path}`))).text()

const timelineOf = async (runtime: Runtime, address: string, query = ''): Promise<Timeline> =>
  JSON.parse(await read(runtime, `${address}/timeline${query}`))

const callRows = ({ rows }: Timeline) => rows.filter(({ kind }) => kind === 'activity')

/** Returns the calls of a history, without the fields that only identify them. */
async function callsOf(actor: Pick<ReturnType<Runtime['actor']>, 'history'>) {
  const calls = (await all(actor.history())).flatMap(entry => entry.calls ?? [])
  return calls.map(({ id, src = id, incarnation: _, epoch: __, ...rest }) => ({ src, ...rest }))
}

test('items, compensations and the calls after a retry or a reset keep their inputs', async t => {
  let isDown = true
  const book = activity(async ({ input }: { input: string }) => {
    if (isDown && input === 'hotel') throw new NonRetryableError('the hotel is down')
  })
  const trip = defineWorkflow({
    type: 'trip',
    version: '1',
    types: { events: {} as { type: 'END' } },
    actors: { book: each(book, { concurrency: 1 }), refund: echo },
    *run({ book, refund, receive }) {
      for (const result of yield* book(['flight', 'hotel']))
        if (result.status === 'rejected') throw result.reason
      yield* saga(function* () {
        yield* undo(() => refund(900))
        yield* receive('END')
      })
    },
  })
  const { fixture, runtime } = await start(t, [trip])
  const actor = runtime.actor(trip, 'a')
  await actor.start()
  await assert.rejects(actor.output())
  const [flight, hotel] = ['flight', 'hotel'].map((input, task) => ({ src: 'book', task, input }))
  assert.deepEqual(await callsOf(actor), [flight, hotel])

  isDown = false
  await actor.retry()
  await actor.waitFor('receive')
  assert.deepEqual((await callsOf(actor)).slice(2), [hotel])

  await actor.reset({ toSeq: 1, reason: 'a test', rerun: true })
  await actor.waitFor('receive')
  await actor.cancel('a test')
  await assert.rejects(actor.output())
  assert.deepEqual((await callsOf(actor)).slice(3), [flight, hotel, { src: 'refund', input: 900 }])
  await fixture.stopAll()
  assert.ok(fixture.verify('data') > 0)
})

test("the call of an agent's tool keeps the model's arguments", async () => {
  const refund = tool({ inputSchema: z.object({ cents: z.number() }), execute: async () => 'refunded' })
  const script = [callsTools(['refund', { cents: 900 }]), says('Done.')]
  await using agent = await agentFixture(script, () => ({ tools: { refund } }))
  await agent.say('Refund it')
  const calls = await callsOf(agent.actor)
  assert.match(JSON.stringify(calls.filter(({ src }) => src === 'tool:refund')), /"input":{"cents":900}/)
})

test('a page of the timeline has the input of a call that began before it, whatever the code is', async t => {
  const { fixture, runtime } = await start(t, [sender({ cents: 900 })])
  await run(runtime, sender({ cents: 900 }))
  await fixture.stopAll()
  const deployed = await fixture.start('data', { actors: [sender({ cents: 1_200 })] })
  const rows = callRows(await timelineOf(deployed, 'sender/a', '?after=1&limit=1'))
  assert.deepEqual(
    rows.map(({ seq, input }) => [seq, input]),
    [
      [undefined, { cents: 900 }],
      [2, { cents: 900 }],
    ],
  )
  await fixture.stopAll()
  const path = fixture.path('data')
  assert.match((await perdure(path, 'history', 'sender/a')).stdout, /calls inline .*900/)
  assert.match((await perdure(path, 'export', 'sender/a')).stdout, /"calls":.*"input":{"cents":900}/)
  using db = Object.assign(new Database(`${path}/journal.db`, { readonly: true }), {
    [Symbol.dispose]: () => void db.close(),
  })
  assert.equal(db.prepare('SELECT count(*) FROM history').pluck().get(), 3)
})

test('an input beyond the limit leaves its size, and the limit 0 leaves no calls', async t => {
  const large = sender('x'.repeat(5_000))
  const { fixture, runtime } = await start(t, [large])
  assert.deepEqual(await callsOf(await run(runtime, large)), [
    { src: 'call', omittedInputBytes: 5_003 },
    { src: 'inline', omittedInputBytes: 5_003 },
  ])
  await fixture.stopAll()
  const { stdout } = await perdure(fixture.path('data'), 'timeline', 'sender/a')
  assert.match(stdout, /call .*\(input of 5003 bytes not kept\)/)

  const without = await fixture.start('without', { limits: { keptInputBytesMax: 0 } })
  assert.deepEqual(await callsOf(await run(without, large)), [])
})

test('keepInput: false keeps a secret out of the history and the timeline', async t => {
  const secretive = sender('the-secret', { keepInput: false })
  const { runtime } = await start(t, [secretive])
  const actor = await run(runtime, secretive)
  const withheld = ['call', 'inline'].map(src => ({ src, isInputWithheld: true }))
  assert.deepEqual(await callsOf(actor), withheld)
  for (const view of ['history', 'timeline', 'timeline?after=1', 'timeline?after=2'])
    assert.doesNotMatch(await read(runtime, `sender/a/${view}`), /the-secret/, view)

  // The inline step begins again from the stored record, without the code that has its option.
  await actor.reset({ toSeq: 2, reason: 'a test', rerun: true })
  await actor.output()
  assert.deepEqual((await callsOf(actor)).slice(2), [withheld[1]])
  assert.throws(() => activity(() => 1, { keepInput: 'no' as never }), /keepInput.*true or false/)
})

test('the timeline hides a secret also if no entry lists its call', async t => {
  const secretive = sender('the-secret', { keepInput: false })
  const { runtime } = await start(t, [secretive], { limits: { keptInputBytesMax: 0 } })
  await run(runtime, secretive)
  const rows = callRows(await timelineOf(runtime, 'sender/a'))
  assert.deepEqual(
    rows.map(({ name, input, isInputWithheld }) => [name, input, isInputWithheld]),
    ['call', 'inline'].map(name => [name, undefined, true]),
  )
})

test('the timeline shows an input that was kept before its activity got keepInput: false', async t => {
  const { fixture, runtime } = await start(t, [sender(900)])
  await run(runtime, sender(900))
  await fixture.stopAll()
  const deployed = await fixture.start('data', { actors: [sender(900, { keepInput: false })] })
  const [row] = callRows(await timelineOf(deployed, 'sender/a'))
  assert.deepEqual([row?.input, row?.isInputWithheld], [900, undefined])
})

test('keepInput changes no structure', () => {
  const hashesWith = (options: { keepInput?: boolean }) => {
    const call = activity(async () => 1, options)
    const machine = setup({ actors: { call, calls: each(call) } }).createMachine({ invoke: { src: 'call' } })
    const { fingerprint, sources, outline } = defineMachine({ type: 'caller', version: '1', machine })[
      behavior
    ]
    return [fingerprint, sources, outline()]
  }
  assert.deepEqual(hashesWith({ keepInput: false }), hashesWith({}))
})

test('a stored input is redacted on every route, and an erasure leaves no byte of it', async t => {
  const payer = sender({ cents: 900, card: 'card-4242' })
  const { fixture, runtime } = await start(t, [payer], { redact: ['card'] })
  await run(runtime, payer)
  const path = fixture.path('data')
  const shown = [(await perdure(path, 'export', 'sender/a')).stdout]
  for (const view of ['history', 'timeline', 'timeline?after=2'])
    shown.push(await read(runtime, `sender/a/${view}`))
  for (const text of shown) assert.match(text, /"cents":900,"card":"\[redacted\]"/)
  for (const view of ['', '?atSeq=1', '/why', '/published'])
    shown.push(await read(runtime, `sender/a${view}`))
  assert.doesNotMatch(shown.join(), /card-4242/)
  await fixture.stopAll()
  assert.notDeepEqual(filesWith(path, 'card-4242'), [])

  await (await fixture.start('data')).actor(payer, 'a').erase({ wait: true })
  assert.deepEqual(filesWith(path, 'card-4242'), [])
})

test('`keep` deletes a stored input with its entry', async t => {
  const ticker = defineWorkflow({
    type: 'ticker',
    version: '1',
    keep: { entries: 2 },
    snapshotEvery: 2,
    types: { events: {} as { type: 'END' } },
    actors: { echo },
    *run({ echo, receive }) {
      for (let tick = 0; tick < 8; tick++) yield* echo(tick)
      yield* receive('END')
    },
  })
  const actor = (await start(t, [ticker])).runtime.actor(ticker, 'a')
  await actor.start()
  await actor.waitFor('receive')
  await untilEqual(async () => (await callsOf(actor)).some(({ input }) => input === 0), false)
  assert.equal((await callsOf(actor)).at(-1)?.input, 7)
})

test("the timeline shows a run's stored result, and marks a result that it has to compute", async t => {
  const priced = (cents: number) =>
    defineWorkflow({
      type: 'priced',
      version: '1',
      unhandled: 'record',
      *run() {
        yield* step('charge', () => 'ok')
        return cents
      },
    })
  const { fixture, runtime } = await start(t, [priced(900)])
  const actor = runtime.actor(priced(900), 'a')
  await actor.start()
  await actor.output()
  await actor.send({ type: 'LATE' } as never)
  await until(async () => (await all(actor.history())).find(({ outcome }) => outcome === 'unhandled'))
  await fixture.stopAll()

  const deployed = await fixture.start('data', { actors: [priced(1_200)] })
  const ends = async () =>
    (await timelineOf(deployed, 'priced/a')).rows
      .filter(({ kind }) => kind === 'end')
      .map(({ output, inferred }) => ({ output, inferred }))
  assert.deepEqual(await ends(), [{ output: 900, inferred: undefined }])

  const again = deployed.actor(priced(1_200), 'a')
  await again.reset({ toSeq: 1, reason: 'a test', rerun: true })
  await again.output()
  assert.deepEqual(await ends(), [
    { output: 1_200, inferred: true },
    { output: 1_200, inferred: undefined },
  ])
})
