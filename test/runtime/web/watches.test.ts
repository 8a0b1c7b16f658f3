import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../support/until.js'
import { account, watched, webFixture } from '../../support/web-fixture.js'

const TOTAL = { select: 'times', argument: 1n }

for (const isRemote of [false, true])
  test(`a watch on a ${isRemote ? 'client' : 'runtime'}`, async t => {
    let hidden = 'b'
    let caller: string | undefined = 'ann'
    const { runtime, server, client, clientWith, streams } = await webFixture(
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

    await until(() => streams.every(stream => stream.destroyed) || undefined)
  })
