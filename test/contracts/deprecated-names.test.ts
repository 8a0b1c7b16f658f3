/** What released programs rely on, where the tests of each subject show only the behavior of the new names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { calls, defineActor, type PerdureError, workflow } from '#runtime/index.js'
import { counterMachine } from '#test/support/engine-counter.js'
import { getJson, runtimeFor } from '#test/support/retry-fixture.js'

const counter = defineActor({ machine: counterMachine, version: '1', reopen: 'ended' })

type Runtime = ReturnType<typeof runtimeFor>

function post(rt: Runtime, verb: string, body: object): Promise<Response> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return rt.fetch(new Request(`http://localhost/actors/counter/c/${verb}`, init))
}

async function problemsOf(rt: Runtime) {
  await rt.advance(0)
  return (await rt.engine.api.problems({})).problems
}

test('a second start with another input finds the active actor, also over HTTP and with reopen', async t => {
  const rt = runtimeFor(t, [counter])
  await rt.actor(counter, 'c').start({ from: 1 })
  const again = await post(rt, 'start', { input: { from: 2 } })
  assert.deepEqual([again.status, Object(await again.json()).created], [200, false])
  const { created, snapshot } = await rt.actor(counter, 'c').start({ from: 3 })
  assert.deepEqual([created, snapshot.context.n], [false, 1])
})

test('the HTTP API names no version as editable', async t => {
  const [described] = (await getJson(runtimeFor(t, [counter]), '/')).types
  assert.deepEqual([described.type, described.editable], ['counter', undefined])
})

test('events whose senders got the error of their step are a problem of dead letters', async t => {
  const rt = runtimeFor(t, [counter])
  const event = { type: 'BREAK', why: 'so' } as const
  await rt.actor(counter, 'c').start({ from: 1 })
  await assert.rejects(rt.actor(counter, 'c').send(event), { code: 'StepFailed' })
  assert.equal((await post(rt, 'send', event)).status, 422)
  assert.deepEqual(
    (await problemsOf(rt)).map(({ kind, activity, count }) => [kind, activity, count]),
    [['deadLetter', 'BREAK', 2]],
  )
})

test('a past state reads no later entry', async t => {
  const rt = runtimeFor(t, [counter], { limits: { snapshotEvery: 1_000 } })
  await rt.actor(counter, 'c').start({ from: 0 })
  for (let n = 1; n < 40; n++) await rt.actor(counter, 'c').ask({ type: 'ADD', n })
  const read = t.mock.method(rt.engine.shard.journal, 'entries')
  assert.equal((await rt.engine.api.get({ address: 'counter/c', atSeq: 5 }))?.seq, 5)
  assert.equal(Math.max(...read.mock.calls.flatMap(call => call.result ?? []).map(({ seq }) => seq)), 5)
})

for (const Bug of [TypeError, RangeError, SyntaxError]) {
  test(`a ${Bug.name} fails its workflow, and the call of a client or of another workflow`, async t => {
    const stock = workflow({
      type: 'stock',
      version: '1',
      types: { events: {} as { type: 'TAKE' } },
      create: () => undefined,
      *run({ receive }) {
        yield* receive('TAKE')
        throw new Bug('it broke')
      },
    })
    const order = workflow({
      type: 'order',
      version: '1',
      actors: { callStock: calls(stock) },
      *run({ callStock }) {
        try {
          return yield* callStock({ key: 'a', event: { type: 'TAKE' } })
        } catch (error) {
          return error
        }
      },
    })
    const rt = runtimeFor(t, [stock, order])
    await rt.actor(order, 'o').start()
    const ofWorkflow = await rt.actor(order, 'o').output()
    const ofClient = await rt
      .actor(stock, 'b')
      .call({ type: 'TAKE' })
      .catch(error => error)
    for (const { code, details, message } of [ofWorkflow, ofClient] as PerdureError[]) {
      assert.deepEqual([code, details?.status], ['NotHandled', 'error'])
      assert.match(message, new RegExp(`${Bug.name}: it broke`))
    }
    assert.deepEqual(
      (await problemsOf(rt)).map(({ kind, name, count }) => [kind, name, count]),
      [['failed', Bug.name, 2]],
    )
  })

  test(`a ${Bug.name} in a task is a problem while its workflow runs on`, async t => {
    const lease = workflow({
      type: 'lease',
      version: '1',
      *run({ begin, sleep }) {
        yield* begin(function* () {
          yield* sleep(0)
          throw new Bug('no plan')
        })
        yield* sleep('1d')
      },
    })
    const rt = runtimeFor(t, [lease])
    await rt.actor(lease, 'l').start()
    assert.deepEqual(
      (await problemsOf(rt)).map(({ kind, activity, name, example }) => [
        kind,
        activity,
        name,
        example.error?.message,
      ]),
      [['failed', '(task)', Bug.name, 'no plan']],
    )
    assert.equal((await rt.actor(lease, 'l').getSnapshot())?.status, 'active')
  })
}
