/** No reader mixes up a deleted actor with the next one under its key, wherever the actor runs. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { z } from 'zod'
import { createClient } from '#runtime/addons/web/client.ts'
import { connect, defineWorkflow, step } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'

const REPLACED = { code: 'NotFound', message: /another actor has its key/ }

/** Publishes each text that it is told, and lets an activity emit what is typed. */
const chatWith = (exportEvents: boolean) =>
  defineWorkflow({
    type: 'chat',
    version: '1',
    reopen: 'ended',
    exportEvents,
    events: {
      SAY: z.object({ text: z.string().optional() }),
      TYPE: z.object({ text: z.string() }),
      END: z.object({}),
    },
    types: { emitted: {} as { type: 'said'; text: string } },
    *run({ receive, emit }) {
      for (;;) {
        const event = yield* receive(['SAY', 'TYPE', 'END'])
        if (event.type === 'END') return
        const { text } = event
        if (event.type === 'TYPE') yield* step('type', call => call.emit({ ...event, type: 'typing' }))
        else if (text !== undefined) emit({ type: 'said', text })
      }
    },
  })

export async function nextActorContract(
  t: TestContext,
  cluster?: { servers: string; name: string },
  exportEvents = true,
): Promise<void> {
  const chat = chatWith(exportEvents)
  const { path, remove } = temporaryDirectory()
  const limits = { ...testLimits, leaveMsMax: 100, readAheadEntriesMax: 2 }
  const settings = { actors: [chat], limits, logger: { warn() {}, error() {} }, authorize: () => true }
  const runtime = await startRuntime({
    ...settings,
    path,
    ...(cluster && { cluster: { ...cluster, shards: 1 } }),
  })
  const client = await connect({ ...settings, ...(cluster ?? { path }) })
  t.after(async () => {
    await client.close()
    await runtime.stop().finally(remove)
  })
  const web = createClient<[typeof chat]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    fetch: (url, init) => client.fetch(new Request(url, init)),
  })
  const readers = {
    runtime: (key: string) => runtime.actor(chat, key),
    client: (key: string) => client.actor(chat, key),
    browser: (key: string) => web.actor('chat', key),
  }

  /** Starts a chat, and writes one entry for each text. An entry without a text has no event. */
  async function talk(key: string, ...texts: (string | undefined)[]) {
    const handle = runtime.actor(chat, key)
    await handle.start()
    for (const text of texts) await handle.send({ type: 'SAY', text })
    return handle
  }

  for (const [name, readerOf] of Object.entries(readers)) {
    const open = (t: TestContext, key: string, options: { after: string; until?: 'done' }) =>
      readerOf(key)
        .events({ ...options, signal: t.signal })
        [Symbol.asyncIterator]()

    await t.test(`a ${name} that follows a run gets nothing of the next actor`, async t => {
      const key = `${name}-until`
      const first = await talk(key, 'first')
      const events = open(t, key, { after: '0', until: 'done' })
      await events.next()
      await first.send({ type: 'SAY' })
      await first.send({ type: 'END' })
      await first.erase()
      await talk(key, undefined, 'second')
      const next = await events.next().catch(error => assert.equal(error.code, 'NotFound'))
      assert.equal(next?.value, undefined)
    })

    await t.test(`a ${name} goes on after a reopen, live or resumed, but not after a deletion`, async t => {
      const key = `${name}-live`
      const handle = await talk(key, 'first')
      const live = open(t, key, { after: '0' })
      const saved = (await live.next()).value.id
      await handle.send({ type: 'END' })
      await talk(key, 'reopened')
      const reopened = (await live.next()).value
      assert.equal(reopened.event.text, 'reopened')
      assert.deepEqual((await open(t, key, { after: saved }).next()).value, reopened)

      await handle.erase()
      // The event of the next actor has a higher `seq` than any of the deleted one.
      await talk(key, ...Array.from({ length: 7 }, () => undefined), 'second')
      await assert.rejects(live.next(), REPLACED)
      await assert.rejects(open(t, key, { after: saved }).next(), REPLACED)
      for (const after of ['0', '2', '2.1'])
        assert.equal((await open(t, key, { after }).next()).value.event.text, 'second')
    })
  }

  await t.test(
    "an HTTP stream ends instead of showing the next actor's activity, and cannot be resumed",
    async t => {
      const request = (headers = {}) =>
        runtime.fetch(new Request('http://localhost/actors/chat/http/events', { headers, signal: t.signal }))
      const handle = await talk('http')
      const chunks = (await request()).body!.pipeThrough(new TextDecoderStream())[Symbol.asyncIterator]()
      await handle.send({ type: 'SAY', text: 'first' })
      let text = ''
      while (!text.includes('first')) {
        const { value, done } = await chunks.next()
        assert.ok(!done, text)
        text += value
      }
      await handle.erase()
      await (await talk('http', undefined, undefined)).send({ type: 'TYPE', text: 'second' })
      for await (const chunk of chunks) text += chunk

      assert.deepEqual(text.match(/^event: .*/gm), ['event: emitted', 'event: failed'])
      const ids = text.match(/(?<=^id: ).*/gm)!
      assert.equal(ids.length, 2)
      for (const id of ids) assert.equal((await request({ 'last-event-id': id })).status, 404)
    },
  )

  await t.test("a client's history does not go on with the next actor's entries", async () => {
    const handle = await talk('history', 'first', 'first', 'first')
    const entries = client.actor(chat, 'history').history()[Symbol.asyncIterator]()
    for (let seq = 1; seq <= limits.readAheadEntriesMax; seq++) await entries.next()
    await handle.erase()
    await talk('history', 'second', 'second', 'second')
    await assert.rejects(entries.next(), REPLACED)
  })
}
