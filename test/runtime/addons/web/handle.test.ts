import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { CommandHeldError } from '#actors/errors/errors.ts'
import { createClient } from '#runtime/addons/web/client.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { add, counter } from '#test/contracts/client.contract.ts'
import { localFixture } from '#test/contracts/client-fixtures.ts'
import { note } from '#test/support/contract-requests.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { account, webFixture } from '#test/support/web-fixture.ts'

test('a handle over fetch', async t => {
  const { runtime, url, client, clientWith } = await webFixture(t)

  await t.test(
    'applies commands once and in order, though responses are lost, cut or replaced by a proxy',
    async () => {
      let requests = 0
      const handle = clientWith({
        async fetch(...request) {
          const fate = requests++ % 6
          const response = await fetch(...request)
          if (fate % 2 === 1) return response
          const text = await response.text()
          if (fate === 0) throw new TypeError('fetch failed')
          return fate === 2
            ? new Response(text.slice(0, 9), response)
            : new Response('Bad Gateway', { status: 502 })
        },
      }).actor('account', 'lossy')
      const totals: number[] = await Promise.all([1, 10, 100].map(n => handle.call({ type: 'ADD', n })))
      assert.deepEqual(totals, [1, 11, 111])
      assert.equal((await runtime.actor(account, 'lossy').select('view')).total, 111)
    },
  )

  await t.test("repeats a request after a proxy's 404, but only once Perdure has answered", async () => {
    let missingRoutes = 1
    const handle = clientWith({
      fetch: async (...request) =>
        missingRoutes-- > 0 ? new Response('no such route', { status: 404 }) : fetch(...request),
    }).actor('account', 'deployed')
    await assert.rejects(handle.call({ type: 'ADD', n: 1 }), /status 404.*check 'url'/)
    assert.equal(await handle.call({ type: 'ADD', n: 10 }), 10)
    missingRoutes = 2
    assert.equal(await handle.call({ type: 'ADD', n: 100 }), 110)
  })

  await t.test('calls each listener of a shared stream in the async context that has added it', async t => {
    const tenants = new AsyncLocalStorage<string>()
    t.after(() => tenants.disable())
    const handle = client.actor('account', 'watched')
    const seen = () =>
      new Promise(resolve => {
        const { unsubscribe } = handle.watch(() => resolve(tenants.getStore()))
        t.after(() => unsubscribe())
      })
    assert.deepEqual(await Promise.all(['a', 'b'].map(name => tenants.run(name, seen))), ['a', 'b'])
  })

  await t.test('says that the outcome is unknown if it is refused after a lost response', async () => {
    const statuses = [502, 401]
    const handle = clientWith({ fetch: async () => new Response('', { status: statuses.shift() }) }).actor(
      'account',
      'a',
    )
    await assert.rejects(handle.send({ type: 'NOTE' }, { id: 'n' }), {
      code: 'Timeout',
      details: { commandId: 'n', outcome: 'unknown' },
    })
  })

  await t.test('does not apply a call again if its actor is removed before the reply is read', async () => {
    const inside = runtime.actor(account, 'removed')
    const handle = clientWith({
      async fetch(url, init) {
        if (String(url).includes('/call?')) await inside.erase()
        return fetch(url, init)
      },
    }).actor('account', 'removed')
    await assert.rejects(handle.call({ type: 'ADD', n: 1 }), { code: 'NotFound' })
    assert.equal(await inside.getSnapshot(), undefined)
  })

  await t.test('does not apply a call to the next actor with its key', async () => {
    const inside = runtime.actor(account, 'replaced')
    const handle = clientWith({
      async fetch(url, init) {
        if (String(url).includes('/call?')) await inside.erase().then(() => inside.start([]))
        return fetch(url, init)
      },
    }).actor('account', 'replaced')
    await assert.rejects(handle.call({ type: 'ADD', n: 1 }), { code: 'NotFound' })
    assert.equal((await inside.select('view')).total, 0)
  })

  await t.test("returns no value if a redirect may have dropped a selector's argument", async t => {
    const proxy = createServer((request, response) =>
      response.writeHead(301, { location: url + request.url }).end(),
    )
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    t.after(() => proxy.close().closeAllConnections())
    const moved = clientWith({ url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` })
    await runtime.actor(account, 'moved').start([])
    await assert.rejects(moved.actor('account', 'moved').select('times', 2n), /was redirected/)
  })

  await t.test('names a redirect to a login page', async t => {
    const site = createServer((request, response) =>
      response.writeHead(request.url === '/login' ? 200 : 302, { location: '/login' }).end(),
    )
    await once(site.listen(0, '127.0.0.1'), 'listening')
    t.after(() => site.close().closeAllConnections())
    const visitor = clientWith({ url: `http://127.0.0.1:${(site.address() as AddressInfo).port}` })
    await assert.rejects(visitor.actor('account', 'a').send({ type: 'ADD', n: 1 }), /redirected.*sign in/)
  })

  await t.test('gives up with the reason and the id', async () => {
    const handle = clientWith({ fetch: () => Promise.reject(new Error('no route')), timeoutMs: 5 }).actor(
      'account',
      'a',
    )
    await assert.rejects(handle.send({ type: 'NOTE' }, { id: 'n' }), {
      code: 'Timeout',
      message: /no route; retry with id 'n'/,
    })
  })

  await t.test('refuses mistakes, as the compiler does', async () => {
    const handle = client.actor('account', 'lossy')
    assert.throws(() => createClient({ url: 'localhost:3000' }), /expected as 'url'/)
    assert.throws(() => client.actor('account', '..'), /one that a URL can hold/)
    await assert.rejects(
      createClient({ url: '/perdure' }).actor('account', 'a').getSnapshot(),
      /outside of a browser/,
    )
    await assert.rejects(
      clientWith({ fetch: () => fetch(`${url}/page`) })
        .actor('account', 'a')
        .select('view'),
      /is not from Perdure/,
    )
    // @ts-expect-error
    await assert.rejects(client.actor('acount', 'a').getSnapshot(), /unknown actor type/)
    // @ts-expect-error
    await assert.rejects(handle.send({ type: 'ADD' }), { code: 'InvalidEvent' })
    await assert.rejects(
      // @ts-expect-error
      handle.send({ type: 'NOTE' }, { idempotencyKey: 'a' }),
      /no option 'idempotencyKey': expected one of id,/,
    )
    // @ts-expect-error
    await assert.rejects(handle.select('veiw'), { code: 'InvalidEvent' })
  })
})

test('events resume after the last one when their stream is cut', async () => {
  await using fixture = await localFixture([counter, note])
  const cutAfterOne = () =>
    new TransformStream<Uint8Array>({
      transform(chunk, stream) {
        stream.enqueue(chunk)
        if (Buffer.from(chunk).includes('data:')) stream.terminate()
      },
    })
  const client = createClient<[typeof counter, typeof note]>({
    url: 'http://shop.test/perdure',
    timeoutMs: TIMEOUT_MS,
    async fetch(url, init) {
      const response = await fixture.client.fetch(new Request(url, init))
      return new Response(response.body?.pipeThrough(cutAfterOne()), response)
    },
  })
  // @ts-expect-error: the names of machines and stores are known too
  client.actor('other', 'c')
  const handle = client.actor('counter', 'c')
  const events = handle.events()
  for (const n of [1, 2, 3]) await handle.send(add(n))
  const seen: number[] = []
  for await (const { event } of events) if (event.type === 'ADDED' && seen.push(event.n) === 3) break
  assert.deepEqual(seen, [1, 2, 3])
})

test('a refresh of the token that hangs holds up no later command', async t => {
  const { clientWith } = await webFixture(t)
  let refreshes = 0
  const headers = () => (refreshes++ === 0 ? new Promise<never>(() => {}) : {})
  const handle = clientWith({ headers }).actor('account', 'a')
  await assert.rejects(handle.send({ type: 'ADD', n: 1 }, { timeoutMs: 1 }), { code: 'Timeout' })
  assert.equal(await handle.call({ type: 'ADD', n: 2 }), 2)
})

test("a send that waits for a member with its actor's code gets the receipt of a cluster", async t => {
  const { runtime, client } = await webFixture(t)
  const error = new CommandHeldError('account/a', 'account@2', 7, false)
  t.mock.method((runtime as EmbeddedRuntime).api, 'send', () => Promise.reject(error))
  const { held, position, durability } = await client.actor('account', 'a').send({ type: 'NOTE' })
  assert.deepEqual([held, position, durability], [true, 7, 'replicated'])
})
