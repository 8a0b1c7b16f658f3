/**
 * A pipeline on NATS: a shop publishes raw orders, a member turns them into workflows, and billing reads their events. Shop and billing
 * use only the NATS client. It starts a server of its own: `node bundle.mjs && node dist/examples/stream/main.js`.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AckPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { createRuntime } from 'perdure'
import { startNatsServer } from 'perdure/testing'
import { order, type Raw, sources } from './orders.js'

const server = await startNatsServer()
const nats = await connect({ servers: server.url })
const [js, manager] = [jetstream(nats), await jetstreamManager(nats)]

// The shop.
await manager.streams.add({ name: 'ORDERS', subjects: ['orders.raw'] })
const publish = (raw: Raw) => js.publish('orders.raw', JSON.stringify(raw))
const keys = ['o-1', 'o-2', 'o-3']
await js.publish('orders.raw', 'not JSON')
for (const key of keys) {
  await publish({ order: key, kind: 'viewed' })
  await publish({ order: key, kind: 'placed', cents: 1_250 })
  await publish({ order: key, kind: 'shipped', tracking: `parcel-${key}` })
}

// The member.
const path = mkdtempSync(join(tmpdir(), 'perdure-stream-'))
const runtime = await createRuntime({
  actors: [order],
  path,
  sources,
  cluster: { servers: server.url, shards: 1 },
})

// Billing.
await manager.consumers.add('PERDURE_EVENTS', {
  durable_name: 'billing',
  filter_subject: 'perdure.event.order.>',
  ack_policy: AckPolicy.Explicit,
})
const billing = await js.consumers.get('PERDURE_EVENTS', 'billing')
let completed = 0
for await (const event of await billing.consume()) {
  console.log(event.subject, event.string())
  event.ack()
  if (event.subject.endsWith('.completed') && ++completed === keys.length) break
}

for await (const { error } of runtime.deadLetters.list()) console.log(`dead letter: ${error.message}`)

await runtime.stop()
await nats.close()
await server.stop()
rmSync(path, { recursive: true })
