import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hashOf, ReadPosition } from '#cluster/inbox/read-position.ts'

const message = {
  subject: 'perdure.shard.0.order.o-1',
  sequence: 7,
  body: Buffer.from('{"type":"GO"}'),
  headers: [['Nats-Msg-Id', ['order/o-1/c-1']]] as const,
}
const hash = hashOf({ ...message, messageId: 'order/o-1/c-1' })

test('a lazily computed hash equals the hash computed from the message', () => {
  const place = new ReadPosition('commands', message)
  assert.equal(place.hash, hash)
  assert.equal(place.hash, hash)
  assert.deepEqual(place.fixed(), { inbox: 'commands', sequence: 7, hash })
  assert.deepEqual(place.fixed(3), { inbox: 'commands', sequence: 7, hash, index: 3 })
})

test('a fixed position does not change when the bytes of its message are overwritten', () => {
  const body = Buffer.from(message.body)
  const place = new ReadPosition('sends', { ...message, body })
  const fixed = place.fixed()
  body.fill(0)
  assert.equal(fixed.hash, hash)
  assert.equal(place.hash, hash)
})
