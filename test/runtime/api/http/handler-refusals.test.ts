/** Requests that are as large as allowed, or larger, are refused cheaply and with a short response. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { test } from 'node:test'
import { z } from 'zod'
import { verbOf } from '#actors/contract/contract.ts'
import { writeRequest } from '#runtime/api/http/write-request.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { payment, plantedRuntime, sampleInput, servedVerbs } from '#test/support/contract-requests.ts'

const cart = defineWorkflow({
  type: 'cart',
  version: '1',
  input: z.array(z.object({ sku: z.string() })),
  *run() {},
})

const names = Array.from({ length: 20_000 }, (_, index) => `f${index}`)
const fields = Object.fromEntries(names.map(name => [name, 1]))
const headers = { 'content-type': 'application/json' }

function post(target: string, body: string): Request {
  return new Request(`http://localhost${target}`, { method: 'POST', headers, body })
}

test('a caller without a login costs about as much as parsing its request', async t => {
  const { runtime } = await plantedRuntime(t, { authorize: () => undefined })
  const cpuMs = async (target: string, value: object): Promise<number> => {
    const body = JSON.stringify(value)
    const times: number[] = []
    // The least of several, since a garbage collection may fall into one.
    while (times.length < 3) {
      const before = process.cpuUsage()
      assert.equal((await runtime.fetch(post(target, body))).status, 401)
      const { user, system } = process.cpuUsage(before)
      times.push((user + system) / 1_000)
    }
    return Math.min(...times)
  }
  const parsing = await cpuMs('/actors/payment/p/settle', { result: fields })
  const report = writeRequest('report', {}).target
  for (const [target, body] of [
    ['/actors/payment/p/settle', fields],
    ['/actors/payment/p/retry', fields],
    ['/actors/payment/p/send', fields],
    ['/actors/payment/p/send', { event: { type: 'NOTE' }, start: fields }],
    [`/actors/payment/p/retry?${names.join('&')}`, {}],
    [report, { reports: names.map(name => ({ [name]: 1 })) }],
    [report, { reports: Array(100_000).fill(1) }],
  ] as const) {
    const ms = await cpuMs(target, body)
    assert.ok(ms < 8 * parsing + 300, `${target.slice(0, 40)}: ${ms} ms of CPU, and ${parsing} ms to parse`)
  }
})

test('a misplaced parameter is refused behind any number of unknown names', async t => {
  const { runtime } = await plantedRuntime(t)
  const body = JSON.stringify({ ...fields, reason: 'r', child: 'check' })
  const response = await runtime.fetch(post('/actors/payment/p/terminate', body))
  assert.match(await response.text(), /did you mean 'child' in the query string/)
})

test('no refusal repeats a long field of its request', async t => {
  const { runtime, plant } = await plantedRuntime(t, { actors: [payment, cart] })
  const letter = await plant('p')
  const long = `$${'x'.repeat(100_000)}`
  let refusals = 0
  const assertShort = async (what: string, sent: Request): Promise<void> => {
    const response = await runtime.fetch(sent)
    const { length } = await response.text()
    if (response.ok) return
    refusals++
    assert.ok(length < 15_000, `${what}: status ${response.status} with ${length} characters`)
  }
  for (const verb of servedVerbs)
    for (const field of verbOf(verb).http.body?.fields ?? [])
      for (const value of [long, [long], { type: long }, { [long]: 1 }]) {
        // A long reason is valid, and would end the actor.
        if (field === 'reason') continue
        const { target, body } = writeRequest(verb, { ...sampleInput(verb, 'p', letter), [field]: value })
        if (verb !== 'call') await assertShort(`${verb}.${field}`, post(target, JSON.stringify(body)))
      }
  assert.ok(refusals > 50)
  await assertShort('a list', post('/actors/cart/c/start', JSON.stringify({ input: Array(5_000).fill({}) })))
  await assert.rejects(runtime.actor(cart, 'c').start(Array(5_000).fill({})), /; and 4950 more$/)
})

test('a body that is far too large gets its response, whoever sends it', async t => {
  const decisions: Record<string, string | false> = { ann: 'ann', bob: false }
  const { runtime } = await plantedRuntime(t, {
    authorize: ({ headers }) => decisions[Reflect.get(headers, 'x-user')],
  })
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const body = Buffer.alloc(40 * 2 ** 20, ' ')
  for (const [user, status] of Object.entries({ ann: 413, bob: 403, nobody: 401 })) {
    const options = { host: '127.0.0.1', port, method: 'POST', path: '/actors/payment/p/start' }
    const sent = request({ ...options, headers: { ...headers, 'x-user': user } }).end(body)
    const [response] = await once(sent, 'response')
    sent.on('error', () => {})
    assert.deepEqual([response.statusCode, response.headers.connection], [status, 'close'])
    assert.equal(Object(await json(response)).ok, false)
    sent.destroy()
  }
})
