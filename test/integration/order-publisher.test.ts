/** The order service's publisher, in several clusters that share one stream and happen to choose the same id. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createPublisher } from '#apps/orders/service/nats/publisher.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'

const SUBJECT = 'orders.decisions'
const USERS = `authorization { users: [
  { user: full, password: secret }
  { user: restricted, password: secret, permissions: { publish: ["${SUBJECT}"] } }
] }`

async function sharedStream(t: TestContext, user = 'full', domain?: string) {
  const { url } = await serverFor(t, { config: USERS })
  const { streams } = await managerOf(await connectionTo(t, url, { user: 'full', pass: 'secret' }))
  await streams.add({ name: 'ORDERS_OUT', subjects: [SUBJECT] })
  const warnings: string[] = []
  const nats = await connectionTo(t, url, { user, pass: 'secret' })
  const publish = createPublisher(nats, domain, warning => warnings.push(warning))
  async function stored(): Promise<string[][]> {
    const { state } = await streams.info('ORDERS_OUT')
    const entries: string[][] = []
    for (let seq = state.first_seq; seq <= state.last_seq; seq++) {
      const message = (await streams.getMessage('ORDERS_OUT', { seq }))!
      entries.push([message.header.get('Nats-Msg-Id'), message.json<{ orderId: string }>().orderId])
    }
    return entries
  }
  return {
    nats,
    streams,
    warnings,
    stored,
    publish: (orderId: string) => publish(SUBJECT, { orderId }, 'same'),
  }
}

test('entries of different orders with one id are each stored once, the first under the plain id', async t => {
  const { publish, stored, warnings } = await sharedStream(t)
  const orderIds = ['o-1', 'o-2', 'João\r\n3']
  for (const orderId of [...orderIds, ...orderIds]) await publish(orderId)
  assert.deepEqual(await stored(), [
    ['same', 'o-1'],
    ['same:o-2', 'o-2'],
    ['same:Jo%C3%A3o%0D%0A3', 'João\r\n3'],
  ])
  assert.deepEqual(warnings, [])
})

test('a repeated entry is not stored again after the stream has deleted the first copy', async t => {
  const { publish, stored, streams } = await sharedStream(t)
  await publish('o-1')
  await streams.deleteMessage('ORDERS_OUT', 1)
  await publish('o-1')
  assert.deepEqual(await stored(), [])
})

test('a duplicate whose stored entry cannot be read for now fails, so that its group retries it', async t => {
  const { nats, publish, warnings } = await sharedStream(t, 'full', 'hub')
  // The server has no domain, so the test can answer for the domain's API as a server without a leader does.
  const error = { code: 503, err_code: 10_008, description: 'JetStream system temporarily unavailable' }
  nats.subscribe('$JS.hub.API.STREAM.MSG.GET.ORDERS_OUT', {
    callback: (_, request) => void request.respond(JSON.stringify({ error })),
  })
  await publish('o-1')
  await assert.rejects(publish('o-2'), /temporarily unavailable/)
  assert.deepEqual(warnings, [])
})

test('a user who may not read the stream still publishes each entry once, and gets one warning', async t => {
  const { publish, stored, warnings } = await sharedStream(t, 'restricted')
  for (let copy = 0; copy < 3; copy++) await publish('o-1')
  assert.deepEqual(await stored(), [['same', 'o-1']])
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]!, /publish to \$JS\.API\.STREAM\.MSG\.GET\.ORDERS_OUT\.$/)
})
