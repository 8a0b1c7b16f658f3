import assert from 'node:assert/strict'
import { chatMessages } from '#machines/agent/index.ts'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { untilEqual, untilMatches } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { type Host, testStored } from '../hosts.ts'
import {
  approve,
  editedMeter,
  KEPT_ENTRIES,
  meter,
  optionsOf,
  STORED_READINGS,
  sendReading,
  support,
  ticket,
  ticketWithoutIndex,
  world,
} from './actors.ts'

/** The number of entries by which the manual lets this history exceed `keep`. */
const SLACK_ENTRIES = 16

testStored('1.7', 'an edited meter is pruned, and the chats and the reset group go on', async host => {
  await using runtime = await createRuntime(optionsOf(host, editedMeter))
  await assertMeterGoesOn(runtime, host)
  await assertChatsGoOn(runtime)

  const delivered: string[][] = []
  const group = await runtime.consumerGroup('mailer', ticket)
  const consumer = group.consume(({ key, idempotencyKey }) => void delivered.push([key, idempotencyKey]))
  await untilEqual(async () => (await group.status()).handled, 3)
  await consumer.stop()
  assert.deepEqual(delivered.sort(), Object.entries(readJson(`${host.path}.seen.json`)).sort())
})

testStored('1.7', 'the index catches up with a rollback, and a person is found and erased', async host => {
  const email = 'buyer-7@example.com'
  const rolledBack = await createRuntime({ ...optionsOf(host), actors: [meter, ticketWithoutIndex, support] })
  await rolledBack.actor(ticketWithoutIndex, 'without-index').start(email)
  await rolledBack.stop()

  await using runtime = await createRuntime(optionsOf(host))
  await untilEqual(() => runtime.count(ticket, { where: { email }, complete: true }), 2)
  const { actors } = await runtime.mentions([email])
  assert.deepEqual(
    actors.map(({ id, hits }) => [
      id,
      hits.some(hit => hit.place === 'state' && hit.field === 'context.email'),
    ]),
    [
      ['ticket/t-7', true],
      ['ticket/without-index', true],
    ],
  )
  await Promise.all(actors.map(({ key }) => runtime.actor(ticket, key).erase({ wait: true })))
  const left = await runtime.mentions([email])
  assert.deepEqual([left.actors, left.otherHits], [[], []])
})

async function assertMeterGoesOn(runtime: Runtime, host: Host): Promise<void> {
  const handle = runtime.actor(editedMeter, 'm')
  async function readFirstSeq(): Promise<number> {
    for await (const { seq } of handle.history()) return seq
    throw new Error('the history is empty')
  }
  const firstSeq = await untilMatches(
    readFirstSeq,
    seq => seq > STORED_READINGS - KEPT_ENTRIES - SLACK_ENTRIES,
  )
  // The first entry has started the meter, and each later one has added 1.
  const baseSeq = firstSeq - 1
  assert.equal((await handle.getSnapshot({ atSeq: baseSeq }))?.context.total, baseSeq - 1)

  // Only the last of these readings is new.
  for (let number = 1; number <= STORED_READINGS + 1; number++)
    await sendReading(runtime, host, number, editedMeter)
  await untilEqual(async () => (await handle.getSnapshot())?.context.total, STORED_READINGS + 1_000)
  await sendReading(runtime, host, STORED_READINGS + 2, editedMeter)
  await untilEqual(async () => (await handle.getSnapshot())?.context.total, STORED_READINGS + 2_000)
}

async function assertChatsGoOn(runtime: Runtime): Promise<void> {
  const requests: string[] = []
  const refunds: string[] = []
  world.request = prompt => void requests.push(prompt)
  world.refund = order => void refunds.push(order)
  const countWaiting = () => runtime.count(support, { where: { needsDecision: true } })
  assert.equal(await countWaiting(), 2)

  for (const key of ['masked', 'listed']) {
    await approve(runtime, key)
    assert.match(JSON.stringify(await chatMessages(runtime.actor(support, key))), /POISON.*Gladly/)
  }
  assert.deepEqual(refunds, ['o-1', 'o-3'])
  assert.equal(requests.length, 2, 'each chat has stored its fallback, so the filter refuses no request')
  assert.match(requests[1]!, /o-2.*o-3/)
  await untilEqual(countWaiting, 0)
}
