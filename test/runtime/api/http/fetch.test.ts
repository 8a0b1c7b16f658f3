import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { decode, encode } from '#actors/codec/codec.ts'
import { MSGPACK } from '#runtime/api/http/paths.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { parcel, strict } from '#test/support/http-fixture.ts'

const get = (path: string, init?: RequestInit) => new Request(`https://shop.test${path}`, init)
const post = (path: string, body: unknown, headers = {}) =>
  get(path, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
const bodyOf = async (response: Promise<Response>) => JSON.parse(await (await response).text())

suite('runtime.fetch', () => {
  for (const mount of ['', '/perdure', '/api/v1/perdure'])
    test(`serves commands, reads and documents under '${mount}'`, async () => {
      await using runtime = await engineFixture([parcel])
      const { fetch } = runtime
      const actor = `${mount}/actors/parcel/stats`
      assert.equal((await fetch(post(`${actor}/start`, { input: { to: 'Ann' } }))).status, 201)
      const weigh = () => fetch(post(`${actor}/ask`, { type: 'WEIGH', grams: 3 }, { 'idempotency-key': 'w' }))
      assert.equal((await bodyOf(weigh())).duplicate, false)
      assert.equal((await bodyOf(weigh())).duplicate, true)
      assert.deepEqual((await bodyOf(fetch(get(actor)))).actor.context.grams, [3])
      assert.equal((await bodyOf(fetch(get(`${mount}/actors/count?type=parcel`)))).count, 1)
      assert.equal((await bodyOf(fetch(get(`${mount}/`)))).mode, 'live')
      assert.equal((await bodyOf(fetch(get(`${mount}/openapi.json`)))).openapi, '3.1.0')
      assert.equal((await bodyOf(fetch(get(`${mount}/readyz`)))).status, 'ready')
      assert.equal((await fetch(get(`${mount}/nowhere`))).status, 404)
      assert.equal((await fetch(post(`${mount}/backup`, { to: 'copy' }))).status, 404)
      assert.equal((await fetch(post(`${actor}/no/compact`, {}))).status, 404, 'no later segment is a route')
    })

  test('takes the mount path from basePath, or from the catch-all parameter of Next.js', async () => {
    await using runtime = await engineFixture([parcel])
    await runtime.actor(parcel, 'p').start({ to: 'Ann' })
    const contexts = (path?: string[]) => [{ basePath: '/actors/' }, { params: Promise.resolve({ path }) }]
    for (const context of contexts(['actors', 'parcel', 'p']))
      assert.equal(
        (await bodyOf(runtime.fetch(get('/actors/actors/parcel/p'), context))).actor.id,
        'parcel/p',
      )
    for (const context of contexts())
      assert.equal((await bodyOf(runtime.fetch(get('/actors'), context))).mode, 'live')
  })

  test('responds to HEAD, OPTIONS and MessagePack', async () => {
    await using runtime = await engineFixture([strict])
    const headers = { accept: MSGPACK, 'content-type': MSGPACK }
    const body = encode({ type: 'ADD', n: 2 })
    const packed = await runtime.fetch(get('/actors/strict/s/send', { method: 'POST', headers, body }))
    assert.equal((decode(new Uint8Array(await packed.arrayBuffer())) as { handled: boolean }).handled, true)
    for (const path of ['/stats', '/actors/strict/s/changes']) {
      const head = await runtime.fetch(get(path, { method: 'HEAD' }))
      assert.deepEqual([head.status, head.body], [200, null])
    }
    const options = await runtime.fetch(get('/stats', { method: 'OPTIONS' }))
    assert.deepEqual([options.status, options.headers.get('allow')], [204, 'GET, HEAD, OPTIONS'])
  })

  test('refuses an endless body, a forged request and a body that was read', async () => {
    await using runtime = await engineFixture([strict], { requestBytesMax: 1_000 })
    const body = new ReadableStream({ pull: controller => controller.enqueue(new Uint8Array(100)) })
    const endless = await runtime.fetch(
      get('/actors/strict/s/send', { method: 'POST', body, duplex: 'half' }),
    )
    assert.deepEqual([endless.status, endless.headers.get('connection')], [413, null])
    const from = (origin: string) => runtime.fetch(get('/compact', { method: 'POST', headers: { origin } }))
    assert.equal((await from('https://other.test')).status, 403)
    assert.equal((await from('https://shop.test')).status, 200)
    const read = post('/actors/strict/s/send', { type: 'ADD', n: 1 })
    await read.text()
    await assert.rejects(runtime.fetch(read), /already been read/)
  })

  test('streams every state to a slow reader, and ends the stream with the runtime', async () => {
    await using runtime = await engineFixture([strict])
    const response = await runtime.fetch(get('/p/actors/strict/s/changes?after=0'))
    assert.match(response.headers.get('content-type')!, /^text\/event-stream/)
    const actor = runtime.actor(strict, 's')
    await Promise.all(Array.from({ length: 500 }, () => actor.send({ type: 'ADD', n: 1 })))
    let text = ''
    for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
      text += chunk
      if (chunk.includes('{"n":500}')) void runtime.stop()
    }
    const counts = [...text.matchAll(/"n":(\d+)/g)].map(([, n]) => Number(n)).filter(n => n > 0)
    assert.deepEqual(
      counts,
      Array.from({ length: 500 }, (_, n) => n + 1),
    )
    assert.match(text, /event: failed\n.*"Unavailable"/)
  })

  test('ends a stream or a wait when the client disconnects', async () => {
    await using runtime = await engineFixture([parcel])
    const actor = runtime.actor(parcel, 'p')
    await actor.start({ to: 'Ann' })
    const client = new AbortController()
    const { signal } = client
    const stream = await runtime.fetch(get('/actors/parcel/p/changes', { signal }))
    const ask = new Request(post('/actors/parcel/p/ask?until=done', { type: 'WEIGH', grams: 1 }), { signal })
    const waiting = runtime.fetch(ask)
    await actor.waitFor(({ context }) => context.grams.length > 0)
    client.abort()
    assert.equal((await waiting).status, 499)
    assert.match(await stream.text(), /^retry: /)
    await (await runtime.fetch(get('/actors/parcel/p/events'))).body!.cancel()
    await actor.send({ type: 'WEIGH', grams: 2 })
  })
})
