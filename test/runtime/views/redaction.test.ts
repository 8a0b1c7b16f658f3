import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { z } from 'zod'
import { type VerbName, verbOf } from '../../../actors/contract/contract.js'
import { callsTools, modelAt, startModelServer } from '../../../examples/agents/model-server.js'
import { agent } from '../../../machines/agent/index.js'
import {
  payment,
  plantedRuntime,
  requestFor,
  SECRET,
  sampleInput,
  servedVerbs,
} from '../../support/contract-requests.js'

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

test("what the inspector hides is hidden in the console, and in the handler only with 'authorize'", async t => {
  const shows = async (options: object) => {
    const { runtime, plant } = await plantedRuntime(t, {
      inspect: { actors: ['payment/p'], port: 0, redact: ['card'] },
      ...options,
    })
    await plant('p')
    const responses = [
      runtime.fetch(new Request('http://localhost/actors/payment/p')),
      runtime.console.fetch(new Request('http://localhost/-/api/actors/payment/p')),
    ]
    return Promise.all(responses.map(async response => (await (await response).text()).includes(SECRET)))
  }
  assert.deepEqual(await shows({}), [true, false])
  assert.deepEqual(await shows({ authorize: () => 'ann' }), [false, false])
})

test("an agent's tool calls are redacted in its messages, and hidden while they are streamed", async t => {
  await using model = await startModelServer(() => callsTools(['pay', { card: SECRET }]))
  const clerk = agent({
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
