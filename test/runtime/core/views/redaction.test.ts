import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { tool } from 'ai'
import { pino } from 'pino'
import { z } from 'zod'
import { type VerbName, verbOf } from '#actors/contract/contract.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { callsTools, modelAt, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { inStack, inText } from '#runtime/core/util/redacted-value.ts'
import { forwardingApi } from '#runtime/core/views/forwarding-api.ts'
import { redactingApi } from '#runtime/core/views/redaction.ts'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/terminal.ts'
import {
  declined,
  payment,
  planted,
  plantedRuntime,
  requestFor,
  SECRET,
  sampleInput,
  servedVerbs,
} from '#test/support/contract-requests.ts'

/** The whole body; of a stream, the events up to the first with a user's value. */
async function textOf(response: Response, isPacked: boolean): Promise<string> {
  if (!response.headers.get('content-type')?.startsWith('text/event-stream')) return response.text()
  let text = ''
  for await (const chunk of response.body!) {
    for (const [, data] of Buffer.from(chunk)
      .toString()
      .matchAll(/^data: (.*)$/gm))
      text += isPacked ? Buffer.from(data!, 'base64').toString() : data
    if (text.includes('wallet')) break
  }
  return text
}

test('no verb shows a redacted field, in JSON or MessagePack, except to workers', async t => {
  const showing = async (redact: string[], isPacked: boolean) => {
    const { runtime, plant } = await plantedRuntime(t, { redact })
    const found: VerbName[] = []
    let letter = ''
    for (const [index, name] of servedVerbs.entries()) {
      const key = verbOf(name).role === 'view' && index > 0 ? 'p-0' : `p-${index}`
      if (key === `p-${index}`) letter = await plant(key)
      if (name === 'deadLetter') letter = await plant('with-letter')
      const input = sampleInput(name, key, letter)
      if (name === 'problemMembers')
        input.id = Object(await (await runtime.fetch(requestFor('problems', {}))).json()).problems[0].id
      const response = await runtime.fetch(requestFor(name, input, {}, isPacked))
      const text = await textOf(response, isPacked)
      if (verbOf(name).role === 'view') assert.equal(response.status, 200, `${name}: ${text}`)
      if (text.includes(SECRET)) found.push(name)
      if (name === 'pause') await runtime.resume()
    }
    return found
  }
  const unprotected = await showing([], true)
  for (const name of 'problems problemMembers timeline list start ask reset fork get history published changes events eventLog select deadLetters deadLetter retryDeadLetter'.split(
    ' ',
  ))
    assert.ok(unprotected.includes(name as VerbName), `${name} would show nothing anyway`)
  assert.deepEqual(await showing(['card'], true), ['poll'])
  assert.deepEqual(await showing(['card'], false), ['poll'])
})

test('redaction', async t => {
  const { runtime, plant } = await plantedRuntime(t, { redact: ['card', 'id', 'address', 'token', 'name'] })
  await plant('p')
  const get = async (path: string) => {
    const response = await runtime.fetch(new Request(`http://localhost${path}`))
    return { status: response.status, body: Object(await response.json()) }
  }

  await t.test(
    "keeps the contract's own fields and the names of states, and does not affect handles",
    async () => {
      const { id, value, context, pending } = (await get('/actors/payment/p')).body.actor
      assert.deepEqual([id, value, context.card], ['payment/p', { card: 'charging' }, '[redacted]'])
      assert.match(JSON.stringify(pending), /"name":"Error"/)
      const { address, command } = (await get('/actors/payment/p/history?after=1')).body.entries[0]
      assert.deepEqual([address, command.token.actor], ['payment/p', 'payment/p'])
      assert.equal(Object((await runtime.actor(payment, 'p').getSnapshot())!.context).card, SECRET)
    },
  )

  await t.test(
    'hides a selector of that name, and refuses queries that would reveal an attribute',
    async () => {
      assert.equal((await get('/actors/payment/p/select/card')).body.value, '[redacted]')
      assert.equal((await get('/suggestions/payment?attribute=card')).status, 403)
      for (const query of ['?where={"card":{"gt":"4"}}', '?orderBy=-card', '/count?where={"card":"4"}'])
        assert.equal((await get(`/actors${query}&type=payment`)).status, 403, query)
      assert.equal((await get('/actors/count?type=payment&where={"shop":"north"}')).body.count, 1)
    },
  )

  await t.test(
    'refuses a batch whose counts would reveal an attribute, also through a schedule',
    async () => {
      const status = async (...given: Parameters<typeof requestFor>) =>
        (await runtime.fetch(requestFor(...given))).status
      const by = (where: object) => ({ query: { type: 'payment', where }, operation: { retry: true } })
      const [address, input] = ['perdure:batch/b', by({ card: { gt: 'o' } })]
      assert.equal(await status('start', { address, input }), 403)
      assert.equal(await status('send', { address, event: { type: 'X' }, start: { input } }), 403)
      const event = { type: 'SET', plan: { type: 'perdure:batch', input } }
      assert.equal(await status('send', { address: 'perdure:schedule/s', event }), 403)
      assert.equal(await status('start', { address, input: by({ shop: 'south' }) }), 201)
    },
  )

  await t.test("hides the encoded state in a reset's entry, and an actor's output", async () => {
    const actor = runtime.actor(payment, 'p')
    await runtime.fetch(requestFor('reset', sampleInput('reset', 'p', '')))
    await actor.send({ type: 'END' } as never)
    for (const name of ['history', 'get'] as const) {
      const text = await (await runtime.fetch(requestFor(name, { address: 'payment/p' }, {}, true))).text()
      assert.match(text, name === 'get' ? /output/ : /toSeq/)
      assert.ok(!text.includes(SECRET), name)
    }
  })
})

test('what the inspector hides is hidden in the HTTP API and the console too', async t => {
  const { runtime, plant } = await plantedRuntime(t, {
    inspect: { actors: ['payment/p'], port: 0, redact: ['card'] },
  })
  await plant('p')
  for (const response of [
    await runtime.fetch(new Request('http://localhost/actors/payment/p')),
    await runtime.console.fetch(new Request('http://localhost/-/api/actors/payment/p')),
  ])
    assert.equal(Object(await response.json()).actor.context.card, '[redacted]')
})

test("an agent's tool calls are redacted in its messages, and hidden while they are streamed", async t => {
  await using model = await startModelServer(() => callsTools(['pay', { card: SECRET }]))
  const clerk = defineAgent({
    type: 'clerk',
    stream: true,
    version: '1',
    model: modelAt(model.url),
    tools: { pay: tool({ inputSchema: z.object({ card: z.string() }), execute: async () => 'paid' }) },
    toolApproval: { pay: () => 'user-approval' },
  })
  const { runtime } = await plantedRuntime(t, { actors: [clerk], redact: ['card'] })
  const address = 'clerk/c'
  const events = (await runtime.fetch(requestFor('events', { address }))).body!.getReader()
  await runtime.fetch(requestFor('start', { address, input: { prompt: 'Pay.' }, until: 'waiting' }))
  let streamed = ''
  while (!streamed.includes('"type":"tool"')) streamed += Buffer.from((await events.read()).value!)
  await events.cancel()
  assert.match(streamed, /"text":"\[redacted\]"/)
  for (const name of ['get', 'history', 'timeline'] as const) {
    const text = await (await runtime.fetch(requestFor(name, { address }, {}, true))).text()
    assert.deepEqual([text.includes('[redacted]'), text.includes(SECRET)], [true, false], name)
  }
})

test('a failed workflow shows a redacted field by no route, in no export, and in no line of the log', async t => {
  const check = activity(async ({ input, log }) => {
    log.child({ card: SECRET }).info({ input }, 'checking %o', input)
    log.error(declined())
    return planted()
  })
  const charge = activity(async (_: { input: unknown }) => Promise.reject(declined()), {
    retry: { attempts: 2, initialMs: 1 },
  })
  const failing = defineWorkflow({
    type: 'payment',
    version: '1',
    actors: { check, charge },
    *run({ check, charge }, input: unknown) {
      yield* charge(yield* check(input))
    },
  })
  let logged = ''
  const logger = pino(
    {},
    {
      write(line) {
        logged += line
      },
    },
  )
  const { runtime, path } = await plantedRuntime(t, {
    actors: [failing],
    redact: ['card'],
    logger,
  })
  await runtime.actor(failing, 'p').start(planted())
  await assert.rejects(runtime.actor(failing, 'p').output(), new RegExp(SECRET))
  const get = async (path: string) => (await runtime.fetch(new Request(`http://localhost${path}`))).text()
  const [problem] = JSON.parse(await get('/problems')).problems
  assert.match(problem.example.error.stack, /\[redacted\]"\n {4}at declined/)

  const shown: Record<string, string> = {
    logged,
    exported: (await perdure(path, 'export', 'payment')).stdout,
  }
  assert.match(logged, /checking .*\[redacted\]/)
  assert.match(shown.exported!, /refused .*\[redacted\]/)
  for (const name of servedVerbs.filter(one => verbOf(one).role === 'view' && !verbOf(one).stream)) {
    const input = { ...sampleInput(name, 'p', 'none'), ...(name === 'problemMembers' && { id: problem.id }) }
    shown[name] = await (await runtime.fetch(requestFor(name, input, {}, true))).text()
  }
  for (const route of JSON.parse(await get('/no-route')).error.details.known)
    if (/^GET [^:]+$/.test(route)) shown[route] = await get(route.slice('GET '.length))
  assert.deepEqual(
    Object.entries(shown).filter(([, text]) => text.includes(SECRET)),
    [],
  )
})

test('the error that ends a stream shows no redacted field', async () => {
  const { message, details } = declined()
  const failing = forwardingApi(async function* () {
    yield { type: 'NOTED' }
    throw new PerdureError('StepFailed', message, { details })
  })
  const events = redactingApi(failing, new Set(['card'])).events({ address: 'payment/p' })
  await assert.rejects(Array.fromAsync(events), (error: PerdureError) => {
    assert.match(error.message, /^declined: .*\[redacted\]/)
    assert.doesNotMatch(JSON.stringify([error.message, error.details]), new RegExp(SECRET))
    return true
  })
})

test('a text loses the value of a field, and its rest only where that value has no certain end', () => {
  const names = new Set(['pin'])
  for (const [text, shown = text] of [
    ['{"pin":"a\\"b","n":1}', '{"pin":"[redacted]","n":1}'],
    ['{"pin":{"a":1},"n":1}', '{"pin":"[redacted]"'],
    ['{"pin":"cut o', '{"pin":"[redacted]"'],
    ["{ pin: 'a\\n' +\n 'b', n: 1 }", '{ pin: "[redacted]"'],
    ['{ pin: Set(1) { 7 } }', '{ pin: "[redacted]"'],
    ['GET /a?pin=7&n=1&user[pin]=8 failed', 'GET /a?pin=[redacted]&n=1&user[pin]=[redacted] failed'],
    ['Login(pin=7, n=1)', 'Login(pin=[redacted] n=1)'],
    ['n=1;pin=7 n=2,pin=8 user.pin=9', 'n=1;pin=[redacted] n=2,pin=[redacted]'],
    ['refused pin=12 34 n=1', 'refused pin=[redacted] n=1'],
    ['wrong pin: try again, spin=3'],
  ] as [string, string?][])
    assert.equal(inText(text, names), shown)
  assert.equal(inStack('E: {"pin":[\n7]}\n    at f', names), 'E: {"pin":"[redacted]"\n    at f')
})

test("with '$blob' only workers get blobs", async t => {
  let held = 'view'
  const { runtime } = await plantedRuntime(t, {
    redact: ['$blob'],
    authorize: (_, { role }) => role === held && 'ann',
  })
  await runtime.actor(payment, 'p').start({ scan: new Blob([SECRET]) } as never)
  const history = await runtime.fetch(requestFor('history', { address: 'payment/p' }))
  assert.match(await history.text(), /"scan":"\[redacted\]"/)
  const path = `blobs/${createHash('sha256').update(SECRET).digest('hex')}`
  const read = () => runtime.fetch(new Request(`http://localhost/${path}`))
  assert.equal((await read()).status, 403)
  held = 'work'
  assert.equal(await (await read()).text(), SECRET)
  assert.equal((await runtime.console.fetch(new Request(`http://localhost/-/api/${path}`))).status, 403)
})
