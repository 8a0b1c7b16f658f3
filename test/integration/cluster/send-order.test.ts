/** A client of a cluster keeps the order of its sends to one actor, also when it has to send them again. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect as connectNats } from '@nats-io/transport-node'
import { connect } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { slowTest } from '#test/support/effort.ts'
import { between } from '#test/support/faults/link.ts'
import { startRuntime } from '#test/support/members.ts'
import { basket } from '#test/support/send-order.ts'
import { memberLimits, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

/** A server, a member and a client, the last two behind links. */
async function setUp(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'perdure-order-'))
  const ends: (() => unknown)[] = [() => rmSync(root, { recursive: true, force: true })]
  t.after(async () => {
    for (const end of ends.reverse()) await end()
  })
  const storeDir = join(root, 'nats')
  let server = await startNatsServer({ storeDir })
  ends.push(() => server.stop())
  const { url } = server
  const limits = { ...memberLimits, remoteAwayMsMax: TIMEOUT_MS, leaveMsMax: 1_000, stopMsMax: 1_000 }
  const options = { actors: [basket], logger: { warn() {}, error() {} }, limits }
  async function addMember(name: string) {
    const link = await between(url)
    const cluster = { servers: link.url, shards: 1 }
    const member = await startRuntime({ ...options, path: join(root, name), control: false, cluster })
    ends.push(() => member.stop().then(() => link.close()))
    return link
  }
  const memberLink = await addMember('first')
  const link = await between(url)
  const client = await connect({ ...options, servers: link.url })
  ends.push(() => client.close().then(() => link.close()))
  const handle = client.actor(basket, 'a')
  await handle.start({ first: 'first' })
  const items = ['first']
  const sent: Promise<unknown>[] = []
  return {
    ...{ url, link, memberLink, addMember },
    /** Each in a turn of its own, and so in a message of its own if nothing holds it back. */
    async send(count: number) {
      for (let left = count; left > 0; left--, await turn()) {
        items.push(`${items.length}`)
        sent.push(handle.send({ type: 'PLAIN', item: items.at(-1)! }))
      }
    },
    async restartServer(meanwhile: () => Promise<void>) {
      await server.stop()
      await meanwhile()
      server = await startNatsServer({ storeDir, port: Number(new URL(url).port) })
    },
    async assertOrder() {
      await Promise.all(sent)
      assert.deepEqual((await handle.getSnapshot())!.context.items, items)
    },
  }
}

test('when its connection is lost', async t => {
  const { link, send, assertOrder } = await setUp(t)
  await link.partition()
  await send(8)
  await link.refuse()
  await send(8)
  await link.heal()
  await send(8)
  await assertOrder()
})

test('when the stream takes no messages for a moment, as while it elects a leader', async t => {
  const { url, link, send, assertOrder } = await setUp(t)
  const nc = await connectNats({ servers: url })
  t.after(() => nc.close())
  const { streams } = await jetstreamManager(nc)
  const { subjects, subject_transform } = (await streams.info('PERDURE_COMMANDS')).config
  await streams.update('PERDURE_COMMANDS', { subjects: ['elsewhere'], subject_transform: undefined as never })
  const received = link.bytes.toClient
  await send(4)
  await until(() => link.bytes.toClient > received || undefined)
  await streams.update('PERDURE_COMMANDS', { subjects, subject_transform: subject_transform! })
  await send(4)
  await assertOrder()
})

slowTest('when the server restarts, and when the owner fails', async t => {
  const { memberLink, addMember, restartServer, send, assertOrder } = await setUp(t)
  await Promise.all([send(8), restartServer(() => send(8))])
  await send(8)
  await assertOrder()
  await addMember('second')
  await Promise.all([send(16), memberLink.refuse()])
  await send(16)
  await assertOrder()
})
