/**
 * For every verb of the contract: no parameter is ignored in silence, and a request that names a child never acts on its
 * parent. Requests and expectations are generated from the contract's table, without the code that reads and writes requests.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { assign, createMachine, setup } from 'xstate'
import { type Api, type VerbName, verbNames, verbOf } from '#actors/contract/contract.ts'
import type { Schema } from '#actors/contract/schema.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { controlApi } from '#runtime/api/control/control-api.ts'
import { httpHandler } from '#runtime/api/http/handler.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { connect, defineMachine } from '#runtime/index.ts'
import { isSoak, slowTest } from '#test/support/effort.ts'
import { ask } from '#test/support/http-fixture.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

type Fields = Readonly<Record<string, unknown>>

const itemMachine = createMachine({
  id: 'item',
  context: { who: 'child' },
  on: { GO: { actions: assign({ who: 'child again' }) } },
})
const item = defineMachine({ machine: itemMachine, version: '1', selectors: { x: s => s.context.who } })
const order = defineMachine({
  machine: setup({ actors: { item: itemMachine } }).createMachine({
    id: 'order',
    invoke: { id: 'item', src: 'item', onError: {} },
  }),
  version: '1',
  selectors: { x: () => 'parent' },
})

function sample(schema: Schema): unknown {
  if (schema.title === 'Event') return { type: 'GO' }
  const samples: Fields = { string: 'x', integer: 1, number: 1, boolean: true, array: [], object: {} }
  return schema.enum?.[0] ?? samples[schema.type ?? 'string']
}

function requiredInput(name: VerbName): Fields {
  const { required, properties } = verbOf(name).input
  return Object.fromEntries(required.map(field => [field, sample(properties[field]!)]))
}

/** Where a verb's parameters go, by the conventions at the top of the contract. */
function partsOf(name: VerbName): { query: string[]; body: string[] } {
  const { input, http, isCommand, stream } = verbOf(name)
  const body = [...(http.body?.fields ?? [])]
  const query = Object.keys(input.properties)
    .filter(field => field !== 'address' && field !== http.id && !body.includes(field))
    .filter(field => !isCommand || field !== 'trace')
    .map(field => (isCommand && field === 'id' ? 'commandId' : field))
  if (http.takesChild) query.push('child')
  if (stream) query.push('encoding')
  return { query, body }
}

/** Typing errors in a name. */
function mistyped(name: string): string[] {
  const swapped = name.slice(0, -2) + name.at(-1) + name.at(-2)
  const snake = name.replace(/[A-Z]/g, letter => `_${letter.toLowerCase()}`)
  const dropped = name.length > 4 ? [name.slice(0, 2) + name.slice(3), name.replace(/Ms$/, '')] : []
  return [
    name.toUpperCase(),
    snake,
    `${name}${name.length > 3 ? 's' : '_'}`,
    ...dropped,
    ...(name.length > 3 ? [swapped] : []),
  ].filter(one => one !== name)
}

const everyParameter = new Set(verbNames.flatMap(name => Object.values(partsOf(name)).flat()))

/** Outside the soak, the verbs take turns with the parameters that are not their own. Each gets `child`. */
function othersFor(name: VerbName, own: readonly string[]): string[] {
  const turn = verbNames.indexOf(name)
  return [...everyParameter].filter(
    (other, index) => isSoak || other === 'child' || own.includes(other) || (index + turn) % 5 === 0,
  )
}

const FOREIGN = [
  'access_token',
  'token',
  'api_key',
  '_',
  't',
  'v',
  'ts',
  'cb',
  'nocache',
  'utm_source',
  'sig',
]

suite('the parameters of a request', () => {
  /** The input that the handler passed on last. The API itself only answers that it was reached. */
  let passed: Fields | undefined
  const api = forwardingApi((_, input) => {
    passed = input
    throw new PerdureError('NotHandled', 'reached')
  })
  const clock = new SystemClock()
  const server = createServer(
    httpHandler(api, {
      clock,
      limits,
      onEnd: () => () => {},
      blobs: assert.fail,
      logger: console,
      isLocal: true,
    }),
  )
  before(() => once(server.listen(0, '127.0.0.1'), 'listening'))
  after(() => server.close().closeAllConnections())

  function urlOf(name: VerbName, query = '') {
    const path = verbOf(name).http.path.replace(':type/:key', 'order/o').replace(/:\w+/, 'x')
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}?${query}`
  }

  /** The message of the refusal, or undefined if the request reached the API. */
  async function refusal(name: VerbName, part: 'query' | 'body', parameter: string) {
    const { method } = verbOf(name).http
    const own = Object.entries(requiredInput(name)).filter(([field]) => partsOf(name).body.includes(field))
    // An empty list is answered without the API.
    if (name === 'whyEach') own.push(['addresses', ['order/o']])
    const fields = { ...Object.fromEntries(own), ...(part === 'body' && { [parameter]: 'item' }) }
    passed = undefined
    // There are thousands of these requests, and `fetch` costs more than the handler.
    const sent = request(urlOf(name, part === 'query' ? `${parameter}=item` : ''), { method })
    if (method !== 'GET') {
      const text = JSON.stringify(fields)
      sent.setHeader('content-type', 'application/json').setHeader('content-length', Buffer.byteLength(text))
      sent.write(text)
    }
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage]
    const { error } = (await json(response)) as { error: Error }
    assert.equal(
      response.statusCode,
      passed === undefined ? 400 : 409,
      `${name}, ${parameter} in the ${part}`,
    )
    return passed === undefined ? error.message : undefined
  }

  for (const name of verbNames)
    slowTest(
      `${name}: near misses and parameters of other verbs are refused, other names ignored`,
      async () => {
        const parts = partsOf(name)
        const own = [...parts.query, ...parts.body]
        for (const part of verbOf(name).http.method === 'GET'
          ? (['query'] as const)
          : (['query', 'body'] as const)) {
          // With `type` the body is an event, whose fields are the user's.
          const isEvent = (parameter: string) =>
            part === 'body' && parameter === 'type' && own.includes('event')
          for (const right of parts[part])
            for (const wrong of mistyped(right))
              assert.match(String(await refusal(name, part, wrong)), new RegExp(`'${wrong}'.*'${right}'`))
          for (const other of othersFor(name, own)) {
            if (parts[part].includes(other) || isEvent(other)) continue
            const expected = own.includes(other) ? `mean '${other}' in the` : `has no .* '${other}'`
            assert.match(String(await refusal(name, part, other)), new RegExp(expected))
          }
          for (const foreign of FOREIGN) assert.equal(await refusal(name, part, foreign), undefined)
          if (!('address' in verbOf(name).input.properties)) continue
          for (const wrong of ['chlid', 'Child', 'childId', 'children', 'child[]'])
            assert.match(String(await refusal(name, part, wrong)), /'child'/)
        }
      },
    )

  test('a child in the body of a verb without one is refused in any form', async () => {
    for (const [type, body] of [
      ['application/x-www-form-urlencoded', 'child=item'],
      ['application/x-www-form-urlencoded', '{"child":"item"}'],
      ['text/plain', '{"child":"item"}'],
    ] as const) {
      const response = await fetch(urlOf('erase'), {
        method: 'POST',
        headers: { 'content-type': type },
        body,
      })
      assert.match(await response.text(), /'erase' has no body field 'child'/)
    }
  })

  test('the fields of events and inputs are not taken for parameters', async () => {
    const fields = { child: 1, reason: 2, strat: 3, event: 4 }
    await ask(urlOf('send'), { body: { type: 'GO', ...fields } })
    assert.deepEqual(passed?.event, { type: 'GO', ...fields })
    await ask(urlOf('send'), { body: { event: { type: 'GO', typ: 1 }, start: { input: fields } } })
    assert.deepEqual([passed?.event, passed?.start], [{ type: 'GO', typ: 1 }, { input: fields }])
  })

  test('a near miss within a field of the body is refused', async () => {
    for (const [name, body, expected] of [
      ['send', { event: { type: 'GO' }, start: { inputs: 1 } }, /'start.inputs': did you mean 'input'/],
      ['report', { reports: [{ token: 't', type: 'done', ouput: 1 }] }, /'reports\[0\].ouput'.*'output'/],
    ] as const)
      assert.match(((await ask(urlOf(name), { body })).body.error as Error).message, expected)
  })
})

suite('a request that names a child', () => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-children-'))
  const control = controlApi({ path, clock: new SystemClock(), limits })
  const server = createServer((request, response) => runtime.handler(request, response))
  let runtime: EmbeddedRuntime
  before(async () => {
    runtime = (await createRuntime({ actors: [order], path })) as EmbeddedRuntime
    await once(server.listen(0, '127.0.0.1'), 'listening')
  })
  after(async () => {
    control.close()
    server.close().closeAllConnections()
    await runtime.stop()
    rmSync(path, { recursive: true })
  })

  /** The answer as JSON; for a stream, only that it opens. */
  type Transport = (name: VerbName, key: string) => Promise<string>

  const through =
    (api: () => Api): Transport =>
    async (name, key) => {
      const input = { ...requiredInput(name), address: `order/${key}/item` }
      if (verbOf(name).stream === undefined) return JSON.stringify(await api()[name](input as never))
      const signal = AbortSignal.abort()
      for await (const _ of api()[name]({ ...input, signal } as never) as AsyncIterable<unknown>) break
      return ''
    }

  const overHttp: Transport = async (name, key) => {
    const { method, path, body, open } = verbOf(name).http
    if (open === 'local') return through(() => control as Api)(name, key)
    const { address: _, ...fields } = requiredInput(name)
    const target = path.replace(':type/:key', `order/${key}`).replace(/:\w+/, 'x')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${target}?child=item`
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(url, { method, headers, ...(body && { body: JSON.stringify(fields) }) })
    if (!response.ok) throw ((await response.json()) as { error: unknown }).error
    return verbOf(name).stream === undefined ? response.text() : ((await response.body!.cancel()) ?? '')
  }

  const transports = {
    http: overHttp,
    socket: through(() => control as Api),
    api: through(() => runtime.api),
  }
  const historyOf = (address: string) => runtime.api.history({ address })

  for (const name of verbNames.filter(one => 'address' in verbOf(one).input.properties))
    test(`${name}: acts on the child or is refused, on every transport`, async () => {
      for (const [transport, send] of Object.entries(transports)) {
        const key = `${name}-${transport}`
        await runtime.actor(order, key).start(undefined)
        const parent = await historyOf(`order/${key}`)
        if (name === 'call')
          await assert.rejects(send(name, key), { message: /\/item: expected a workflow/ }, transport)
        else if (name === 'cancel')
          await assert.rejects(send(name, key), { message: /\/item cannot be canceled/ }, transport)
        else if (name === 'settle')
          await assert.rejects(send(name, key), { message: /\/item: .* no pending call/ }, transport)
        else if (name === 'closeCall')
          await assert.rejects(send(name, key), { message: /\/item has no call in doubt/ }, transport)
        // Apart from its root, a child is released only if it is suspended, and upgraded only with `begin`.
        else if (verbOf(name).http.takesChild && name !== 'release' && name !== 'upgrade') {
          assert.doesNotMatch(await send(name, key), new RegExp(`"(id|address)":"order/${key}"`))
          const entries = await historyOf(`order/${key}/item`)
          assert.equal(entries.length, verbOf(name).isCommand ? 2 : 1, transport)
        } else await assert.rejects(send(name, key), { code: 'InvalidEvent', message: /root/ }, transport)
        const own = (await historyOf(`order/${key}`)).filter(({ command }) => command.sender === undefined)
        assert.deepEqual(own, parent, transport)
      }
      assert.equal(await runtime.api.get({ address: 'order/x' }), undefined, 'no fork was made')
    })

  test('the handle of a child selects from the child and leaves its parent alone, also from another process', async t => {
    const client = await connect({ actors: [order], path })
    t.after(() => client.close())
    for (const [key, from] of Object.entries({ local: runtime, remote: client })) {
      await from.actor(order, key).start(undefined)
      const parent = await historyOf(`order/${key}`)
      const child = from.actor(order, key).child(item, 'item')
      assert.equal(await child.select('x'), 'child')
      for (const call of [
        () => child.erase(),
        () => child.reset({ toSeq: 1, reason: 'r' }),
        () => child.fork('copy'),
        () => child.upgrade(),
        () => child.start(undefined),
      ])
        await assert.rejects(async () => call(), { code: 'InvalidEvent' })
      assert.deepEqual(await historyOf(`order/${key}`), parent)
    }
  })
})
