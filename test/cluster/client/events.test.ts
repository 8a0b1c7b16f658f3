import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headers } from '@nats-io/transport-node'
import { PublishedEvents } from '#cluster/client/events.ts'

function heard(...sources: (string | undefined)[]): boolean[] {
  const published = new PublishedEvents()
  return sources.map(source => {
    const head = headers()
    if (source !== undefined) head.set('Nats-Stream-Source', source)
    return published.read(Buffer.from('{"type":"SAID"}'), head)?.type === 'SAID'
  })
}

const at = (sequence: number, incarnation = 1) =>
  `P_JOURNAL ${sequence} p.j.*.*.event.*.*.* p.event.{{wildcard(3)}} p.j.${incarnation}.4.event.t.k.SAID x`

test('an event that the server copies from the log again is delivered once', () => {
  assert.deepEqual(heard(at(3), at(5), at(3), at(5), at(6)), [true, true, false, false, true])
})

test('a recreated log restarts the sequence, and events of the old log are dropped', () => {
  assert.deepEqual(heard(at(30), at(2, 2), at(31), at(3, 2)), [true, true, false, true])
})

test('an event without a readable source header is always delivered', () => {
  assert.deepEqual(heard(undefined, 'elsewhere', undefined), [true, true, true])
})
