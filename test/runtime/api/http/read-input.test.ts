/** When a body is decoded, and what is said about its numbers. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assertExactIntegers, roundedIntegerIn } from '#actors/codec/rounded-integers.ts'
import { createRuntime, defineStore, type RuntimeOptions } from '#runtime/index.ts'
import { json } from '#runtime/tools/cli/input/arguments.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const wallet = defineStore({
  type: 'wallet',
  version: '1',
  create: () => undefined,
  store: { context: { credits: 0 }, on: { CREDIT: ({ credits }) => ({ credits: credits + 1 }) } },
})

async function server(t: TestContext, options: Partial<RuntimeOptions>) {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ authorize: () => true, actors: [wallet], path, ...options })
  t.after(() => runtime.stop().then(remove))
  const headers = { 'content-type': 'application/json' }
  return async (route: string, body: string) =>
    (await runtime.fetch(new Request(`http://localhost${route}`, { method: 'POST', headers, body }))).status
}

test('a caller is refused before its body is decoded, and an allowed one is asked for once', async t => {
  const authorize = t.mock.fn((): string | undefined => undefined)
  const post = await server(t, { authorize })
  const body = '{"type":"CREDIT"}'
  const parse = t.mock.method(JSON, 'parse')
  const decodings = () => parse.mock.calls.filter(call => call.arguments[0] === body).length
  for (const route of [
    '/actors/wallet/ann/send',
    '/actors/wallet/ann/fork',
    '/actors/wallet/ann/release',
    '/pause',
  ])
    assert.deepEqual([route, await post(route, body), decodings()], [route, 401, 0])
  authorize.mock.mockImplementation(() => 'ann')
  authorize.mock.resetCalls()
  assert.ok((await post('/actors/wallet/ann/send', body)) < 300)
  assert.deepEqual([decodings(), authorize.mock.callCount()], [1, 1])
})

test('a start or an event is refused if parsing would change the digits of an integer', async t => {
  const post = await server(t, {})
  const send = (id: string) => post('/actors/wallet/ann/send', `{"type":"CREDIT","payments":[{"id":${id}}]}`)
  for (const id of [
    '9007199254740992',
    '"730148220395512301"',
    '730148220395512300',
    '1e30',
    '0.12345678901234567890',
  ])
    assert.ok((await send(id)) < 300, id)
  for (const id of ['9007199254740993', '-730148220395512301']) assert.equal(await send(id), 400, id)
  assert.equal(await post('/actors/wallet/bob/start', '{"input":730148220395512301}'), 400)
})

test('the error names the path of the integer that would be rounded', () => {
  const body = '{"exact":9007199254740992,"order":{"ids":[1,9007199254740993]}}'
  assert.throws(() => assertExactIntegers(body), /in 'order\.ids\[1\]'/)
})

test('a rounded integer is found at any depth', () => {
  const depth = 100_000
  assert.equal(roundedIntegerIn(JSON.parse(`${'['.repeat(depth)}-1e17${']'.repeat(depth)}`))?.length, 200)
})

test('the command line warns of such an integer', t => {
  const write = t.mock.method(process.stderr, 'write', () => true)
  for (const text of ['{"cents":500}', '{"payment":{"id":730148220395512301}}']) json(text)
  write.mock.restore()
  assert.deepEqual(
    write.mock.calls.map(call => call.arguments[0]),
    [
      "perdure: warning: 'payment.id' is an integer beyond 2^53, and may have been rounded: send it as a string\n",
    ],
  )
})
