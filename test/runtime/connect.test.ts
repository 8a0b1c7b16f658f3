import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import type { Limits } from '#actors/limits/limits.ts'
import {
  type AnyDefinition,
  type Client,
  connect,
  defineMachine,
  defineWorkflow,
  PerdureError,
} from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { ended } from '#test/support/until.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
const lamp = (states: 'two' | 'three', version: string, previous: readonly AnyDefinition[] = []) =>
  defineMachine({
    machine: setup({ types: { events: {} as { type: 'NEXT' } } }).createMachine({
      id: 'lamp',
      initial: 'off',
      states: {
        off: { on: { NEXT: 'on' } },
        on: { on: { NEXT: states === 'two' ? 'off' : 'bright' } },
        ...(states === 'two' ? {} : { bright: { on: { NEXT: 'off' } } }),
      },
    }),
    version,
    previous,
    create: () => undefined,
  })
const lamp1 = lamp('two', '1', [])
const lamp2 = lamp('three', '2', [lamp1])

/** A restartable runtime in a temporary directory, with a factory for its clients. */
async function place(actors: readonly AnyDefinition[], limits: Partial<Limits> = {}, verify = true) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-connect-'))
  const start = () => createRuntime({ actors, path, limits, verify })
  let runtime = await start()
  return {
    path,
    get runtime() {
      return runtime
    },
    client: (held: readonly AnyDefinition[], limits: Partial<Limits> = {}) =>
      connect({ authorize: () => true, actors: held, path, limits }),
    async again(down: () => Promise<void> = async () => {}) {
      await runtime.stop()
      await down()
      runtime = await start()
    },
    async [Symbol.asyncDispose]() {
      await runtime.stop()
      rmSync(path, { recursive: true, force: true })
    },
  }
}

suite('connect', () => {
  test('a repeated send gets its first receipt without a replay, also over HTTP', async () => {
    let steps = 0
    const machine = setup({}).createMachine({ id: 'tally', on: { ADD: { guard: () => ++steps > 0 } } })
    const tally = defineMachine({ machine, version: '1', create: () => undefined })
    // Verification in the background would replay too.
    await using w = await place([tally], {}, false)
    await using client = await w.client([tally])
    const event = { type: 'ADD' }
    const post = async (id: string) => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': id }
      const init = { method: 'POST', headers, body: JSON.stringify(event) }
      const response = await w.runtime.fetch(new Request('http://localhost/actors/tally/t/send', init))
      return (await response.json()) as object
    }
    const replayed: number[] = []
    for (const send of [post, (id: string) => client.actor(tally, 't').send(event, { id: `client-${id}` })]) {
      const first = await send('a')
      await send('b')
      steps = 0
      assert.deepEqual(await send('a'), { ...first, duplicate: true })
      replayed.push(steps)
    }
    assert.deepEqual(replayed, [0, 0])
  })

  test('fails at once when no runtime runs or its control socket is disabled', async () => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-connect-'))
    const expected = {
      code: 'Unavailable',
      retryable: true,
      message: /no runtime responds on .*perdure-connect-/,
    }
    await assert.rejects(connect({ actors: [counter], path }), expected)
    const shut = await createRuntime({ actors: [counter], path, control: false })
    await assert.rejects(connect({ actors: [counter], path }), {
      ...expected,
      message: new RegExp(`${path}: process ${process.pid} holds the directory but has no control socket`),
    })
    await shut.stop()
    rmSync(path, { recursive: true })
  })

  test('refuses unknown types, mismatched versions and invalid options, but accepts an edited definition', async () => {
    await using w = await place([counter, lamp2])
    const stranger = defineMachine({ machine: setup({}).createMachine({ id: 'ship' }), version: '1' })
    await assert.rejects(w.client([stranger]), { code: 'NotFound', message: /'ship'.*'lamp', 'counter'/ })
    await assert.rejects(w.client([lamp('three', '3', [])]), {
      code: 'Unavailable',
      retryable: false,
      message: /runs lamp@2, lamp@1, this client was given lamp@3/,
    })
    for (const edited of [lamp('three', '1', []), lamp('three', '2', [lamp('three', '1', [])])])
      await (await w.client([edited]))[Symbol.asyncDispose]()
    await assert.rejects(w.client([]), { code: 'InvalidDefinition' })
    await assert.rejects(connect({ actors: [counter], path: w.path, limits: { nothing: 1 } as object }), {
      code: 'InvalidDefinition',
    })
  })

  test('several clients share a runtime, and closing one does not affect the others', async () => {
    await using w = await place([counter])
    const clients = await Promise.all([1, 2, 3].map(() => w.client([counter])))
    await Promise.all(clients.map(client => client.actor(counter, 'c').send({ type: 'ADD', n: 1 })))
    const [first, second, third] = clients.map(client => client.actor(counter, 'c'))
    const waiting = third!.waitFor(s => s.context.n === 4)
    const left = assert.rejects(
      first!.waitFor(() => false),
      { code: 'Unavailable', message: /closed/ },
    )
    await clients[0]![Symbol.asyncDispose]()
    await left
    await assert.rejects(first!.getSnapshot(), { code: 'Unavailable', retryable: false, message: /closed/ })
    await second!.send({ type: 'ADD', n: 1 })
    assert.equal((await waiting).seq, 5)
    assert.equal((await w.runtime.actor(counter, 'c').getSnapshot())?.context.n, 4)
    for (const client of clients) await client[Symbol.asyncDispose]()
  })
})

suite('a client of another version', () => {
  test('can send to actors of a version it lacks; reading their state names that version', async () => {
    await using w = await place([lamp2])
    const old = await w.client([lamp1])
    const o = old.actor(lamp1, 'new')
    const expected = {
      code: 'Unavailable',
      retryable: false,
      actorId: 'lamp/new',
      message: /runs lamp@2, which this client was not given/,
    }
    const coming = assert.rejects(
      o.waitFor(() => false),
      expected,
    )
    const receipt = await o.send({ type: 'NEXT' })
    assert.equal(receipt.duplicate, false)
    await coming
    await assert.rejects(o.ask({ type: 'NEXT' }), expected)
    await assert.rejects(o.getSnapshot(), expected)
    await assert.rejects(async () => {
      for await (const _ of o.changes({ afterSeq: 0 })) break
    }, expected)
    assert.equal((await historyOf(o)).length, 3)
    for await (const { value } of old.list(lamp1)) assert.equal(value, 'bright')
    await old[Symbol.asyncDispose]()

    const current = await w.client([lamp2])
    assert.equal((await current.actor(lamp2, 'new').getSnapshot())?.value, 'bright')
    await current[Symbol.asyncDispose]()
  })

  test('reads an actor of the old version, whether given that version or both', async () => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-connect-'))
    const before = await createRuntime({ actors: [lamp1], path })
    await before.actor(lamp1, 'old').send({ type: 'NEXT' })
    await before.stop()
    const after = await createRuntime({ actors: [lamp2], path })
    const [both, one] = await Promise.all([lamp2, lamp1].map(held => connect({ actors: [held], path })))
    for (const client of [both!, one!]) {
      const { snapshot } = await client.actor(lamp1, 'old').ask({ type: 'NEXT' })
      assert.equal(snapshot.version, '1')
      await client[Symbol.asyncDispose]()
    }
    await after.stop()
    rmSync(path, { recursive: true })
  })
})

suite('a client whose runtime is down', () => {
  test('waits for it, resends unanswered commands with the same id, and misses nothing', async () => {
    await using w = await place([counter])
    await using client = await w.client([counter])
    const c = client.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 })
    const waiting = c.waitFor(s => s.context.n === 3)
    let sent: Promise<unknown> = Promise.resolve()
    await w.again(async () => {
      sent = Promise.all([c.send({ type: 'ADD', n: 1 }, { id: 'x' }), c.ask({ type: 'ADD', n: 1 })])
      await new Promise(resolve => setTimeout(resolve, 60))
    })
    await sent
    assert.equal((await waiting).seq, 4)
    assert.equal((await c.send({ type: 'ADD', n: 1 }, { id: 'x' })).duplicate, true)
  })

  test('gives up after remoteAwayMsMax, and reconnects when the runtime is back', async () => {
    await using w = await place([counter])
    await using client = await w.client([counter], { remoteAwayMsMax: 60 })
    const c = client.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 })
    const waiting = assert.rejects(
      c.waitFor(() => false),
      { code: 'Unavailable', retryable: true },
    )
    await w.again(async () => {
      await assert.rejects(c.send({ type: 'ADD', n: 1 }), {
        code: 'Unavailable',
        message: /no runtime responds/,
      })
      await waiting
    })
    assert.equal((await c.ask({ type: 'ADD', n: 1 })).snapshot.context.n, 2)
    assert.equal((await c.waitFor(s => s.context.n === 2)).seq, 3)
  })

  test('gets a retryable Timeout with the command id when timeoutMs expires first', async () => {
    await using w = await place([counter])
    await using client = await w.client([counter])
    const c = client.actor(counter, 'c')
    await w.again(() =>
      assert.rejects(c.ask({ type: 'ADD', n: 1 }, { id: 'x', timeoutMs: 40 }), {
        code: 'Timeout',
        retryable: true,
        message: /'x'/,
      }),
    )
    assert.equal((await c.ask({ type: 'ADD', n: 1 }, { id: 'x' })).snapshot.context.n, 1)
  })

  test('does not delay the stop of the runtime with its open waits', async () => {
    await using w = await place([counter], { stopMsMax: NEVER_MS })
    await using client = await w.client([counter], { remoteAwayMsMax: 10 })
    const c = client.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 })
    const waits = [c.waitFor(() => false), client.actor(counter, 'd').output()]
    const ends = waits.map(wait => assert.rejects(wait, { code: 'Unavailable' }))
    c.on('ADDED', () => {})
    await c.waitFor(s => s.context.n === 1)
    await ended(w.runtime.stop())
    await Promise.all(ends)
  })
})

test('a stream beyond remoteStreamsMax is refused, and the others continue', async () => {
  await using w = await place([counter])
  await using client = await w.client([counter], { remoteStreamsMax: 2 })
  const [a, b, c] = ['a', 'b', 'c'].map(key => client.actor(counter, key))
  const waiting = [a!, b!].map(one => one.waitFor(s => s.context.n === 1))
  await assert.rejects(
    c!.waitFor(() => true),
    error => {
      assert.ok(error instanceof PerdureError)
      assert.deepEqual([error.code, error.retryable, error.details?.max], ['Overloaded', true, 2])
      return true
    },
  )
  for (const one of [a!, b!, c!]) await one.send({ type: 'ADD', n: 1 })
  await Promise.all(waiting)
  assert.equal((await c!.waitFor(s => s.context.n === 1)).seq, 2)
})

const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  types: { events: {} as { type: 'ASK' } | { type: 'ANSWER' } },
  context: { asked: 0 },
  create: () => undefined,
  *run({ receive, reply, context }) {
    const asked = []
    for (
      let event = yield* receive(['ASK', 'ANSWER']);
      event.type === 'ASK';
      event = yield* receive(['ASK', 'ANSWER'])
    )
      context.asked = asked.push(event)
    for (const [index, event] of asked.entries()) reply(event, index)
  },
})

test('a command that was applied waits for a free stream, instead of failing as if it had been refused', async () => {
  await using w = await place([counter, desk])
  await using client = await w.client([counter, desk], { remoteStreamsMax: 1 })
  const subscription = client.actor(counter, 'other').subscribe(() => {})
  const called = client.actor(desk, 'd').call({ type: 'ASK' })
  const asked = client.actor(counter, 'c').ask({ type: 'ADD', n: 1 }, { until: s => s.context.n === 2 })
  await client.actor(desk, 'd').send({ type: 'ANSWER' })
  await client.actor(counter, 'c').send({ type: 'ADD', n: 1 })
  subscription.unsubscribe()
  assert.deepEqual([await called, (await asked).snapshot.context.n], [0, 2])
})

test('HTTP calls to one workflow share a stream of its states', async () => {
  await using w = await place([desk])
  await using client = await w.client([desk], { remoteStreamsMax: 1 })
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"type":"ASK"}' }
  const calls = Array.from({ length: 20 }, async () => {
    const response = await client.fetch(new Request('http://localhost/actors/desk/d/call', request))
    return ((await response.json()) as { reply: number }).reply
  })
  await w.runtime.actor(desk, 'd').waitFor(s => s.context.asked === calls.length)
  await w.runtime.actor(desk, 'd').send({ type: 'ANSWER' })
  assert.deepEqual(new Set(await Promise.all(calls)), new Set(calls.keys()))
})

test('connect without definitions says what it expects', async () => {
  await assert.rejects(connect({ path: tmpdir() } as never), {
    code: 'InvalidDefinition',
    message: /expected an array of definitions in 'actors', found undefined/,
  })
})

test('a listener that throws is logged and does not affect other listeners', async () => {
  await using w = await place([counter])
  const warned: string[] = []
  const logger = { warn: (_: object, message: string) => void warned.push(message), error: () => {} }
  await using client = await connect({ actors: [counter], path: w.path, logger })
  const c = client.actor(counter, 'c')
  const heard: number[] = []
  c.subscribe(() => {
    throw new Error('on purpose')
  })
  c.on('ADDED', async () => {
    throw new Error('on purpose')
  })
  c.subscribe(({ seq }) => void heard.push(seq))
  await c.send({ type: 'ADD', n: 1 })
  while (heard.length < 2 || warned.length < 3) await new Promise(setImmediate)
  assert.deepEqual([heard, new Set(warned)], [[1, 2], new Set(['a listener threw'])])
})

test('a client makes a backup that a runtime starts on', async () => {
  await using w = await place([counter])
  await using client = await w.client([counter])
  await client.actor(counter, 'c').send({ type: 'ADD', n: 3 })
  const { to } = await client.backup(join(w.path, 'copy'))
  await assert.rejects(w.runtime.backup(to), { code: 'DirectoryNotEmpty' })
  await using restored = await createRuntime({ actors: [counter], path: to })
  assert.equal((await restored.actor(counter, 'c').getSnapshot())?.context.n, 3)
})

test('the HTTP API of a client continues requests and streams when its runtime is restarted', async () => {
  await using w = await place([counter])
  await using client = await w.client([counter])
  const url = 'http://shop.test/actors/counter/c'
  const headers = { 'content-type': 'application/json' }
  const post = (path: string, event: object) =>
    client.fetch(new Request(url + path, { method: 'POST', headers, body: JSON.stringify(event) }))
  const waiting = post('/ask?until=done', { type: 'ADD', n: 1 })
  await client.actor(counter, 'c').waitFor(({ context }) => context.n === 1)
  const stream = await client.fetch(new Request(`${url}/events`))
  // More commands than the actor remembers the ids of.
  for (let sent = 0; sent < 70; sent++) await w.runtime.actor(counter, 'c').send({ type: 'NOTE', text: '' })
  let sending: Promise<Response> | undefined
  await w.again(async () => {
    sending = post('/send', { type: 'ADD', n: 10 })
  })
  assert.equal((await sending)?.status, 200)
  await post('/send', { type: 'STOP' })
  assert.equal(JSON.parse(await (await waiting).text()).snapshot.output, 11)
  let text = ''
  for await (const chunk of stream.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    if (text.includes('data:')) break
  }
  assert.match(text, /data: {"type":"ADDED","n":10}/)
})

test('ids with half a surrogate pair arrive unchanged', async () => {
  await using w = await place([counter])
  await using client = await w.client([counter])
  const send = (from: Client, id: string) => from.actor(counter, 'c').send({ type: 'ADD', n: 1 }, { id })
  for (const id of ['\ud83d', '\ud83e', '\ufffd'])
    assert.deepEqual(await send(client, id).then(one => [one.id, one.duplicate]), [id, false])
  assert.equal((await send(w.runtime, '\ud83e')).duplicate, true)
  assert.equal(await client.deadLetters.get('\ud83d'), undefined)
})

test('connect without a path or servers names both options', async () => {
  await assert.rejects(connect({ actors: [counter] } as never), {
    code: 'InvalidDefinition',
    message: /path.*servers/,
  })
})
