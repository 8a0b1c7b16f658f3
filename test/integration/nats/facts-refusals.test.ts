/**
 * The errors that a publisher gets when its message is refused or unanswered, checked with a real server and the client
 * library.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { freeze, kill, thaw } from '#test/support/faults/processes.ts'
import {
  connectionTo,
  jetstreamOf,
  managerOf,
  reconnected,
  serverFor,
} from '#test/support/nats/nats-fixture.ts'

suite('a publication that is refused', () => {
  test('by a stream that is full, or whose message size limit is exceeded', async t => {
    const nc = await connectionTo(t, (await serverFor(t)).url)
    const [js, jsm] = [jetstreamOf(nc), await managerOf(nc)]
    await jsm.streams.add({ name: 'S', subjects: ['s'], max_msgs: 1, discard: 'new' })
    await js.publish('s')
    const api = { name: 'JetStreamApiError' }
    const full = { ...api, status: 503, code: 10077, message: 'maximum messages exceeded' }
    await assert.rejects(js.publish('s'), full)
    await jsm.streams.update('S', { max_msgs: 10, max_bytes: 100 })
    await assert.rejects(js.publish('s', 'x'.repeat(200)), { ...full, message: 'maximum bytes exceeded' })
    await jsm.streams.update('S', { max_bytes: -1, max_msg_size: 100 })
    const large = { ...api, status: 400, code: 10054, message: 'message size exceeds maximum allowed' }
    await assert.rejects(js.publish('s', 'x'.repeat(200)), large)
    assert.equal((await js.publish('s')).seq, 2)
  })

  test("by the client, for exceeding the server's max_payload; headers count", async t => {
    const nc = await connectionTo(t, (await serverFor(t, { maxPayloadBytes: 1_000 })).url)
    await (await managerOf(nc)).streams.add({ name: 'S', subjects: ['s'] })
    const large = { name: 'InvalidArgumentError', message: "'payload' max_payload size exceeded" }
    await assert.rejects(jetstreamOf(nc).publish('s', 'x'.repeat(1_001)), large)
    await assert.rejects(jetstreamOf(nc).publish('s', 'x'.repeat(990), { msgID: 'a long id' }), large)
  })

  test('because no stream has its subject', async t => {
    const nc = await connectionTo(t, (await serverFor(t)).url)
    await assert.rejects(jetstreamOf(nc).publish('nobody'), (error: Error) => {
      assert.equal(error.name, 'JetStreamNotEnabled')
      assert.equal((error.cause as Error).name, 'RequestError')
      assert.equal((error.cause as Error).message, "no responders: 'nobody'")
      return true
    })
  })
})

suite('a publication whose server is unavailable', () => {
  test('frozen: it times out, but may still be stored', async t => {
    const server = await serverFor(t)
    const nc = await connectionTo(t, server.url)
    const jsm = await managerOf(nc)
    await jsm.streams.add({ name: 'S', subjects: ['s'] })
    await freeze(server)
    const timedOut = { name: 'TimeoutError', message: 'timeout' }
    await assert.rejects(jetstreamOf(nc).publish('s', '', { timeout: 200 }), timedOut)
    await thaw(server)
    while ((await jsm.streams.info('S')).state.last_seq !== 1);
  })

  test('killed: it waits for its timeout; a publication during the outage is never sent', async t => {
    const server = await serverFor(t)
    const nc = await connectionTo(t, server.url, { reconnectTimeWait: 20, maxReconnectAttempts: -1 })
    const jsm = await managerOf(nc)
    await jsm.streams.add({ name: 'S', subjects: ['s'] })
    await freeze(server)
    const begun = performance.now()
    const timedOut = { name: 'TimeoutError', message: 'timeout' }
    const again = reconnected(nc)
    const ended = assert
      .rejects(jetstreamOf(nc).publish('s', '', { timeout: 1_500 }), timedOut)
      .then(() => performance.now() - begun)
    await kill(server)
    await server.kill()
    assert.ok((await ended) >= 1_490, 'the end of the connection did not end it')
    const meanwhile = jetstreamOf(nc).publish('s', '', { timeout: 3_000 })
    const lost = assert.rejects(meanwhile, timedOut)
    await server.restart()
    await again
    await lost
    assert.equal((await jsm.streams.info('S')).state.last_seq, 0)
  })
})
