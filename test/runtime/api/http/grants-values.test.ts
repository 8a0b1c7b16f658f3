/** A grant sets the fields of events and the argument of selectors, on each route that it opens. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { createClient } from '#runtime/addons/web/client.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { sha256 } from '#test/support/blob-actors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { watched } from '#test/support/web-fixture.ts'

const table = defineWorkflow({
  type: 'table',
  version: '1',
  events: { BID: z.object({ by: z.string(), cents: z.int() }) },
  context: { bids: [] as string[], photos: {} as Record<string, Blob> },
  selectors: {
    cards: (_snapshot, _now, player: string) => `the cards of ${player}`,
    photo: ({ context }, _now, player: string) => context.photos[player],
  },
  *run({ receive, reply, context }, photos: Record<string, Blob>) {
    context.photos = photos
    for (;;) {
      const bid = yield* receive('BID')
      context.bids.push(`${bid.by} ${bid.cents}`)
      reply(bid, bid.by)
    }
  },
})

test("Bob cannot use Ann's name at a shared table", async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await startRuntime({
    actors: [table],
    path,
    authorize: () => ({
      caller: 'bob',
      events: ['BID'],
      fields: { by: 'bob' },
      selectors: ['cards', 'photo'],
      argument: 'bob',
    }),
  })
  t.after(() => runtime.stop().finally(remove))
  const inside = runtime.actor(table, 't-1')
  await inside.start({ ann: new Blob(['Ann']), bob: new Blob(['Bob']) })
  const bob = createClient<[typeof table]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    fetch: (url, init) => runtime.fetch(new Request(url, init)),
  }).actor('table', 't-1')

  await t.test('in an event of send or call, and he need not send a name', async () => {
    await bob.send({ type: 'BID', by: 'ann', cents: 1 })
    await bob.send({ type: 'BID', cents: 2 } as never)
    assert.equal(await bob.call({ type: 'BID', by: 'ann', cents: 3 }), 'bob')
    assert.deepEqual((await inside.getSnapshot())?.context.bids, ['bob 1', 'bob 2', 'bob 3'])
  })

  for (const argument of ['ann', undefined as never])
    await t.test(`in a selection or a watch with the argument ${argument}`, async t => {
      assert.equal(await bob.select('cards', argument), 'the cards of bob')
      const { data } = await watched(t, bob, { select: 'cards', argument }).reaches(({ data }) => data)
      assert.equal(data, 'the cards of bob')
    })

  await t.test('in the download of a selected blob', async () => {
    assert.equal(await (await bob.select('photo', 'ann'))?.text(), 'Bob')
    const url = `http://localhost/actors/table/t-1/select/photo?blob=${await sha256(Buffer.from('Ann'))}`
    const headers = { 'content-type': 'application/json' }
    const request = new Request(url, { method: 'POST', headers, body: '{"argument":"ann"}' })
    assert.equal((await runtime.fetch(request)).status, 403)
  })
})

test('if a field of the grant varies, a repeated request is told so, and is not sent to use a new id', async t => {
  const { path, remove } = temporaryDirectory()
  let requestCount = 0
  const runtime = await startRuntime({
    actors: [table],
    path,
    authorize: () => ({ caller: 'bob', events: ['BID'], fields: { by: `bob ${++requestCount}` } }),
  })
  t.after(() => runtime.stop().finally(remove))
  await runtime.actor(table, 't-1').start({})
  const bob = createClient<[typeof table]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    fetch: (url, init) => runtime.fetch(new Request(url, init)),
  }).actor('table', 't-1')
  const bid = () => bob.send({ type: 'BID', by: '', cents: 1 }, { id: 'bid-1' })
  await bid()
  await assert.rejects(bid(), {
    code: 'IdConflict',
    message: /a field of the server's grant has changed.*a new id would apply it again/,
  })

  await t.test('another refusal does not claim that the request has been applied', async () => {
    await assert.rejects(bob.send({ type: 'BID', by: '', cents: 0.5 }), (error: Error & { code: string }) => {
      assert.equal(error.code, 'InvalidEvent')
      assert.doesNotMatch(error.message, /has then been applied/)
      return true
    })
  })
})
