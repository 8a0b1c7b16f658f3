import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '#runtime/addons/web/client.ts'
import { RENEW_MS } from '#runtime/api/http/watch.ts'
import { until } from '#test/support/until.ts'
import { account, clientOn, watched, webFixture } from '#test/support/web-fixture.ts'

const TOTAL = { select: 'times', argument: 1n }

for (const isRemote of [false, true])
  test(`a watch on a ${isRemote ? 'client' : 'runtime'}`, async t => {
    let hidden = 'b'
    let caller: string | undefined = 'ann'
    const { runtime, served, server, url, client, clientWith, streams } = await webFixture(
      t,
      { authorize: (_, { key }) => key !== hidden && caller, redact: ['secret'] },
      isRemote,
    )

    await t.test('follows a key from before its start, and to its next actor', async t => {
      const handle = runtime.actor(account, 'a')
      const { reaches } = watched(t, client.actor('account', 'a'), TOTAL)
      await reaches(({ error, isLive }) => error?.code === 'NotFound' && isLive)
      await Promise.all(Array.from({ length: 100 }, () => handle.send({ type: 'ADD', n: 1 })))
      await reaches(({ data, error }) => data === 100n && error === undefined)
      await handle.erase()
      await handle.send({ type: 'ADD', n: 7 })
      await reaches(({ data }) => data === 7n)
    })

    await t.test('keeps its value through an outage, and loses it while the caller is refused', async t => {
      const { all, reaches } = watched(t, client.actor('account', 'a'))
      const { data } = await reaches(({ isLive }) => isLive)
      assert.equal(Object(data).context.secret, '[redacted]')
      server.closeAllConnections()
      await reaches(() => all.length === 3)
      assert.deepEqual(
        all.map(live => [live.data === data, live.error, live.isLive]),
        [true, false, true].map(isLive => [true, undefined, isLive]),
      )
      caller = undefined
      server.closeAllConnections()
      await reaches(live => live.error?.details?.access === 'Unauthorized' && live.data === undefined)
      caller = 'ann'
      await reaches(({ isLive }) => isLive)
    })

    await t.test('that was refused is tried again, while the others stay live', async t => {
      await runtime.actor(account, 'b').start([])
      const other = clientWith()
      const [a, b] = [
        watched(t, other.actor('account', 'a'), TOTAL),
        watched(t, other.actor('account', 'b'), TOTAL),
      ]
      await b.reaches(({ error }) => error)
      hidden = ''
      await b.reaches(({ data }) => data === 0n)
      assert.deepEqual(a.all, [await a.reaches(({ isLive }) => isLive)])
    })

    await t.test(
      'loses a revoked or erased actor when it is renewed, while the others stay live',
      async t => {
        const keys = ['kept', 'revoked', 'erased']
        for (const key of keys) await runtime.actor(account, key).start([])
        await runtime.actor(account, 'erased').terminate('closed')
        let renew = () => {}
        const renewing = clientOn(served, ({ clock }) => ({
          clock: {
            now: () => clock.now(),
            elapsed: () => clock.elapsed(),
            soon: task => clock.soon(task),
            after(ms, task) {
              if (ms === RENEW_MS) renew = task
              return clock.after(ms, task)
            },
          },
        }))
        const watch = (key: string) => watched(t, renewing.actor('account', key), TOTAL)
        const [kept, revoked, erased] = [watch('kept'), watch('revoked'), watch('erased')]
        for (const { reaches } of [kept, revoked, erased]) await reaches(({ data }) => data === 0n)
        hidden = 'revoked'
        await runtime.actor(account, 'erased').erase()
        renew()
        await revoked.reaches(
          ({ data, error }) => data === undefined && error?.details?.access === 'Forbidden',
        )
        await erased.reaches(({ data, error }) => data === undefined && error?.code === 'NotFound')
        await runtime.actor(account, 'kept').send({ type: 'ADD', n: 1 })
        await kept.reaches(({ data }) => data === 1n)
        assert.deepEqual(
          kept.all.map(({ isLive }) => isLive),
          [true, true],
        )
      },
    )

    await t.test('says why it has no first value', async t => {
      const away = clientWith({ fetch: () => Promise.reject(new Error('no route')) })
      assert.match(
        String((await watched(t, away.actor('account', 'a')).reaches(() => true)).error),
        /no route/,
      )
      assert.match(
        String((await watched(t, client.actor('none' as 'account', 'a')).reaches(() => true)).error),
        /unknown actor type/,
      )
    })

    await t.test('keeps its value while its server shuts down', async t => {
      const { all, reaches } = watched(t, clientWith().actor('account', 'a'), TOTAL)
      await reaches(({ isLive }) => isLive)
      await served.close()
      const before = streams.length
      await until(() => streams.length >= before + 2 || undefined)
      assert.deepEqual(all.at(-1), { data: 7n, error: undefined, isLive: false })
    })

    await t.test('is not held by a server that has shut down', async () => {
      const response = await fetch(`${url}/actors/watch`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ watches: [{ type: 'account', key: 'a' }] }),
      })
      const events = await response.text()
      assert.match(events, /"retryable":true/)
      assert.doesNotMatch(events, /"renew"/)
    })

    await until(() => streams.every(stream => stream.destroyed) || undefined)
  })

/** A stream that has these values, and then neither ends nor reacts to an abort. */
async function streamOf(...values: unknown[]): Promise<Response> {
  const events = values.map((value, index) => `data: ${JSON.stringify({ index, value, live: true })}\n\n`)
  const body = new ReadableStream({ start: stream => stream.enqueue(Buffer.from(events.join(''))) })
  return new Response(body, { headers: { 'content-type': 'text/event-stream' } })
}

test('a value that the client cannot read fails only its own watch', async t => {
  const client = createClient({ url: '/', fetch: () => streamOf({ $newer: '' }, 1) })
  const [a, b] = [
    watched(t, client.actor('account', 'a'), TOTAL),
    watched(t, client.actor('account', 'b'), TOTAL),
  ]
  assert.match(String((await a.reaches(() => true)).error), /upgrade perdure\/client/)
  assert.deepEqual(await b.reaches(() => true), { data: 1, error: undefined, isLive: true })
})

test('a silent connection is reported as offline, and replaced', async t => {
  const timers = t.mock.method(globalThis, 'setTimeout')
  let requests = 0
  const client = createClient({ url: '/', fetch: () => streamOf(++requests) })
  const { all, reaches } = watched(t, client.actor('account', 'a'), TOTAL)
  await reaches(({ isLive }) => isLive)
  const [expire] = timers.mock.calls.findLast(call => call.arguments[1] === 35_000)?.arguments ?? []
  assert.ok(typeof expire === 'function')
  Reflect.apply(expire, undefined, [])
  await reaches(({ data }) => data === 2)
  assert.deepEqual(
    all.map(({ data, isLive }) => `${data} ${isLive}`),
    ['1 true', '1 false', '2 true'],
  )
})

test("a refusal by the application's middleware is reported as a refusal", async t => {
  for (const [status, access] of [
    [401, 'Unauthorized'],
    [403, 'Forbidden'],
  ] as const) {
    const handle = createClient({ url: '/', fetch: async () => new Response('No', { status }) }).actor(
      'account',
      'a',
    )
    await assert.rejects(handle.send({ type: 'NOTE' }), {
      message: /refused/,
      retryable: false,
      details: { access },
    })
    assert.equal((await watched(t, handle).reaches(() => true)).error?.details?.access, access)
  }
})

test('a command and a watch are retried when authorize fails with the status 503', async t => {
  let failures = 3
  const { runtime, served, client } = await webFixture(t, {
    authorize(_, { key }) {
      if (key === 'b' && failures-- > 0) throw Object.assign(new Error('a password'), { status: 503 })
      return 'ann'
    },
  })
  await runtime.actor(account, 'a').start([])
  await client.actor('account', 'b').send({ type: 'ADD', n: 1 })
  failures = 1
  const neverRenewed = clientOn(served, ({ clock }) => ({
    clock: {
      now: () => clock.now(),
      elapsed: () => clock.elapsed(),
      soon: task => clock.soon(task),
      after: (ms, task) => (ms === RENEW_MS ? () => {} : clock.after(ms, task)),
    },
  }))
  // This watch keeps the stream open.
  watched(t, neverRenewed.actor('account', 'a'), TOTAL)
  const { all, reaches } = watched(t, neverRenewed.actor('account', 'b'), TOTAL)
  await reaches(({ data }) => data === 1n)
  assert.equal(all[0]?.error?.retryable, true)
  assert.doesNotMatch(String(all[0]?.error), /password/)
})

test('reconnect drops the values, and authorizes watches and streams again', async t => {
  let caller: string | undefined = 'ann'
  const { client } = await webFixture(t, { authorize: () => caller })
  const handle = client.actor('account', 'a')
  await handle.start([])
  const changes = handle.changes({ afterSeq: 0 })[Symbol.asyncIterator]()
  await changes.next()
  const { all, reaches } = watched(t, handle, TOTAL)
  await reaches(({ isLive }) => isLive)
  caller = undefined
  client.reconnect()
  await assert.rejects(changes.next(), /the caller is unknown/)
  await reaches(({ error }) => error?.details?.access === 'Unauthorized')
  assert.deepEqual(all[1], { data: undefined, error: undefined, isLive: false })
  caller = 'bob'
  client.reconnect()
  await reaches(({ data, isLive }) => data === 0n && isLive)
})

test('a hidden page closes its streams and catches up later, but a wait with a timeout goes on', async t => {
  const page = Object.assign(new EventTarget(), { hidden: false })
  const setHidden = (hidden: boolean) =>
    Object.assign(page, { hidden }).dispatchEvent(new Event('visibilitychange'))
  const { server, clientWith } = await webFixture(t)
  let open = 0
  server.on('request', ({ url }, response) => {
    if (!url?.includes('/changes')) return
    open++
    response.on('close', () => open--)
  })
  Reflect.set(globalThis, 'document', page)
  const handle = clientWith({ pauseWhenHidden: true }).actor('account', 'a')
  Reflect.deleteProperty(globalThis, 'document')
  await handle.start([])
  const { signal } = t
  const changes = handle.changes({ signal })[Symbol.asyncIterator]()
  const first = changes.next()
  const [limited, unlimited] = [undefined, Number.POSITIVE_INFINITY].map(timeoutMs =>
    handle.waitFor(({ context }) => context.total === 1, { timeoutMs, signal }),
  )
  await until(() => open === 3 || undefined)
  setHidden(true)
  await until(() => open === 1 || undefined)
  for (const n of [1, 2]) await handle.send({ type: 'ADD', n })
  await limited
  await until(() => open === 0 || undefined)
  setHidden(false)
  const states = [await unlimited, (await first).value, (await changes.next()).value]
  assert.deepEqual(
    states.map(({ context }) => context.total),
    [1, 1, 3],
  )
})

test('a receipt has only its documented fields', async t => {
  const { client } = await webFixture(t)
  const receipt = await client.actor('account', 'a').send({ type: 'NOTE' })
  assert.deepEqual(Object.keys(receipt).sort(), ['duplicate', 'durability', 'handled', 'id', 'position'])
})
