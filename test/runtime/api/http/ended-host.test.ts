import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type TestContext, test } from 'node:test'
import { connect, createRuntime } from '#runtime/index.ts'
import { replacedServerContract, settings } from '#test/contracts/replaced-server.contract.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

/** @param stop ends what still uses the directory when the test is over */
function directoryFor(t: TestContext, stop: () => Promise<void> = async () => {}): string {
  const { path, remove } = temporaryDirectory()
  t.after(() => stop().finally(remove))
  return path
}

async function runtimePathFor(t: TestContext): Promise<string> {
  const path = directoryFor(t, () => runtime.stop())
  const runtime = await createRuntime({ ...settings, path })
  return path
}

for (const ifHeld of [undefined, 'take', 'share'] as const)
  test(`a page goes on after a restart of its runtime, whose ifHeld is ${ifHeld}`, t => {
    const path = directoryFor(t)
    return replacedServerContract(t, () => createRuntime({ ...settings, path, ifHeld }))
  })

test('a page goes on when the client that serves it is replaced', async t => {
  const path = await runtimePathFor(t)
  await replacedServerContract(t, () => connect({ ...settings, path }))
})

test('a closed client calls only those HTTP requests retryable that are safe to repeat', async t => {
  const client = await connect({
    ...settings,
    path: await runtimePathFor(t),
    authorize: (_request, { key }) => (key === 'shared' ? { caller: 'bob', events: ['PRICE'] } : 'ann'),
  })
  await client.close()

  async function refusalOf(route: string, init?: RequestInit): Promise<string> {
    const response = await client.fetch(new Request(`http://localhost${route}`, init))
    const { code, retryable } = Object(await response.json()).error
    return retryable ? `${code}, retryable` : code
  }
  const post = (body: object, headers = {}) => ({
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
  const send = (key: string, type: string, headers = {}) =>
    refusalOf(`/actors/quote/${key}/send`, post({ event: { type } }, headers))
  const withId = { 'idempotency-key': 'click-1' }
  const blob = `/blobs/${createHash('sha256').update('photo').digest('hex')}`
  const upload = { method: 'PUT', headers: { 'content-type': 'application/octet-stream' }, body: 'photo' }

  for (const read of ['/actors/quote/q-1', '/actors', '/openapi.json'])
    assert.equal(await refusalOf(read), 'Unavailable, retryable', read)
  assert.equal(await refusalOf(blob, upload), 'Unavailable, retryable')
  assert.equal(await send('q-1', 'ASK', withId), 'Unavailable, retryable')
  assert.equal(await send('shared', 'PRICE', withId), 'Unavailable, retryable')

  assert.equal(await send('q-1', 'ASK'), 'Unavailable')
  assert.equal(await refusalOf('/actors/quote/q-1/quarantine', post({ reason: 'a bug' })), 'Unavailable')
  assert.equal(await send('shared', 'ASK', withId), 'Forbidden')
  assert.equal(await refusalOf('/actors/quote/q-1?atSeq=last'), 'InvalidEvent')
})

// With `authorize`, the guard of this route would fail before the operation has begun.
test('an idempotent operation on a closed client is retryable without an id', async t => {
  const client = await connect({ ...settings, path: await runtimePathFor(t) })
  await client.close()
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
  const response = await client.fetch(new Request('http://localhost/resume', init))
  const { code, retryable } = Object(await response.json()).error
  assert.deepEqual({ code, retryable }, { code: 'Unavailable', retryable: true })
})

test('a stopped runtime closes each connection after its response, so that a retry can reach another', async t => {
  const runtime = await createRuntime({ ...settings, path: directoryFor(t) })
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')

  async function connectionHeader(): Promise<string | null> {
    const response = await fetch(`http://127.0.0.1:${Object(server.address()).port}/actors/quote/q-1`)
    await response.text()
    return response.headers.get('connection')
  }

  const whileRunning = await connectionHeader().finally(() => runtime.stop())
  assert.deepEqual([whileRunning, await connectionHeader()], ['keep-alive', 'close'])
})
