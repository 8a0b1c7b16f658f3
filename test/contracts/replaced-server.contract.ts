/**
 * In a deploy, the runtime or client behind a page's requests ends, and for a moment its web server still answers. The
 * page's streams, waits and commands must go on with the next process.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createClient } from '#runtime/addons/web/client.ts'
import { type Client, defineWorkflow } from '#runtime/index.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { untilTrue } from '#test/support/until.ts'

export const quote = defineWorkflow({
  type: 'quote',
  version: '1',
  types: { events: {} as { type: 'ASK' } | { type: 'PRICE' }, emitted: {} as { type: 'asked' | 'priced' } },
  *run({ emit, receive, reply }) {
    const question = yield* receive('ASK')
    emit({ type: 'asked' })
    yield* receive('PRICE')
    emit({ type: 'priced' })
    reply(question, 900)
  },
})

export const settings = {
  actors: [quote],
  authorize: () => true,
  limits: testLimits,
  logger: { warn() {}, error() {} },
}

/** @param startServer starts the runtime or client that serves the page. The contract closes what it has started. */
export async function replacedServerContract(
  t: TestContext,
  startServer: () => Promise<Client>,
): Promise<void> {
  let server = await startServer()
  const reading = new AbortController()
  t.after(() => reading.abort())
  /** The routes that the page has requested, such as `send` or `watch`. */
  const routes = new Set<string>()
  const browser = createClient<[typeof quote]>({
    url: 'http://localhost',
    timeoutMs: TIMEOUT_MS,
    async fetch(url, init) {
      const request = new Request(url, init)
      const response = await server.fetch(request)
      routes.add(new URL(request.url).pathname.split('/').at(-1)!)
      return response
    },
  })
  const untilRequested = (...expected: string[]) =>
    untilTrue(
      `the page has requested ${expected}`,
      () => expected.every(route => routes.has(route)),
      () => [...routes].join(),
    )
  const page = browser.actor('quote', 'q-1')

  async function publishedTypes(): Promise<string[]> {
    const types: string[] = []
    const options = { after: '0', until: 'done', signal: reading.signal } as const
    for await (const { event } of page.events(options)) types.push(event.type)
    return types
  }

  try {
    await page.start()
    let watchedStatus: string | undefined
    const watch = page.watch(({ data }) => {
      watchedStatus = data?.status
    })
    t.after(() => watch.unsubscribe())
    const outcomes = Promise.allSettled([
      page.call({ type: 'ASK' }),
      page.waitFor('done').then(({ status }) => status),
      publishedTypes(),
    ])
    await server.actor(quote, 'q-1').waitFor('#PRICE')
    await untilRequested('events', 'changes', 'watch')

    await server.close()
    routes.clear()
    const later = Promise.allSettled([page.send({ type: 'PRICE' }).then(() => 'sent')])
    await untilRequested('send', 'watch')
    await assertStreamIsRetryable(server)
    await assertWatchEnds(server)
    server = await startServer()

    assert.deepEqual(
      [...(await outcomes), ...(await later)].map(outcome => Object(outcome).value ?? Object(outcome).reason),
      [900, 'done', ['asked', 'priced'], 'sent'],
    )
    await untilTrue('the watch has seen the end', () => watchedStatus === 'done')
  } finally {
    await server.close()
  }
}

/** A stream from the id 0 reads no state before it opens, so the end of the server may show only within the stream. */
async function assertStreamIsRetryable(ended: Client): Promise<void> {
  const response = await ended.fetch(
    new Request('http://localhost/actors/quote/q-2/events?after=0&until=done'),
  )
  assert.match(await response.text(), /"code":"Unavailable".*"retryable":true/)
}

/** If the stream stayed open, the page would not move to the next process. */
async function assertWatchEnds(ended: Client): Promise<void> {
  const body = JSON.stringify({ watches: [{ type: 'quote', key: 'q-1' }] })
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
  const text = await (await ended.fetch(new Request('http://localhost/actors/watch', init))).text()
  assert.match(text, /"retryable":true/)
  assert.doesNotMatch(text, /"renew"/)
}
