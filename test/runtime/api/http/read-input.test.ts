/** When a body is decoded, and what is said about its numbers. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { roundedIntegerIn } from '#actors/codec/rounded-integers.ts'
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

test('an integer that JSON may have rounded is accepted, with one warning for its field', async t => {
  const warned: object[] = []
  const post = await server(t, { logger: { warn: fields => void warned.push(fields), error() {} } })
  for (const id of ['9007199254740991', '"730148220395512301"', '730148220395512301', '730148220395512302'])
    assert.ok((await post('/actors/wallet/ann/send', `{"type":"CREDIT","payments":[{"id":${id}}]}`)) < 300)
  assert.deepEqual(warned, [{ verb: 'send', actor: 'wallet/ann', path: 'payments[0].id' }])
  const depth = 100_000
  assert.equal(roundedIntegerIn(JSON.parse(`${'['.repeat(depth)}-1e17${']'.repeat(depth)}`))?.length, 200)
})

test('the command line warns of such an integer too', t => {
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
