/** Commands that travel on several connections are begun in the order of their calls, however late one of them arrives. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { WireRequest } from '#runtime/api/control/connection.ts'
import { CommandOrder, inRequestOrder } from '#runtime/api/control/request-order.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'

/** Every wait is over at once, as on a machine that stalls. */
class ImpatientClock extends SystemClock {
  override after(_delayMs: number, task: () => void): () => void {
    return super.after(1, task)
  }
}

async function setUp(t: TestContext) {
  const begun: string[] = []
  const server = createServer(
    inRequestOrder((request, response) => {
      request.resume().once('end', () => {
        begun.push(request.url!.slice(1))
        response.end()
      })
    }, new ImpatientClock()),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const delays = new Map<string, Promise<unknown>>()
  const responses = new EventTarget()
  const order = new CommandOrder({
    async request({ path, method, headers }: WireRequest) {
      await delays.get(path)
      const response = await fetch(origin + path, { method, headers, body: path.padEnd(100_000) })
      const body = new Uint8Array(await response.arrayBuffer())
      responses.dispatchEvent(new Event(path))
      return { status: response.status, type: '', body }
    },
  })
  return {
    begun,
    delay: (name: string, until: Promise<unknown>) => delays.set(`/${name}`, until),
    responseTo: (name: string) => once(responses, `/${name}`),
    send: async (name: string, address = 'basket/a') =>
      (await order.of(address).request({ method: 'POST', path: `/${name}`, headers: {} })).status,
  }
}

test('a request that arrives after the runtime has stopped waiting for it is not overtaken', async t => {
  const { begun, delay, responseTo, send } = await setUp(t)
  delay('b', responseTo('d'))
  assert.deepEqual(await Promise.all(['a', 'b', 'c', 'd'].map(name => send(name))), [200, 200, 200, 200])
  assert.deepEqual(begun, ['a', 'b', 'c', 'd'])
})

test('the requests around one that never arrives keep their order', async t => {
  const { begun, delay, responseTo, send } = await setUp(t)
  delay('a', responseTo('c'))
  delay('b', Promise.reject(new Error('aborted')))
  await Promise.all([send('a'), assert.rejects(send('b'), /aborted/), send('c')])
  assert.deepEqual(begun, ['a', 'c'])
})

test('behind a request that was lost, the caller must repeat the others too', async t => {
  const { begun, delay, send } = await setUp(t)
  delay('a', Promise.reject(new UnavailableError('lost')))
  await Promise.all(['a', 'b', 'c'].map(name => assert.rejects(send(name), { code: 'Unavailable' })))
  assert.deepEqual(begun, [])
})

test('a late request does not delay those to another root', async t => {
  const { begun, delay, responseTo, send } = await setUp(t)
  delay('a', responseTo('other'))
  await Promise.all([send('a'), send('other', 'basket/b')])
  assert.deepEqual(begun, ['other', 'a'])
})
