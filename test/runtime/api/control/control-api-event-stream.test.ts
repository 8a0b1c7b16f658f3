import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createParser } from 'eventsource-parser'
import * as fc from 'fast-check'
import { serverEvents } from '#runtime/api/control/control-api.ts'

async function* cut(text: string, sizes: readonly number[]): AsyncGenerator<Uint8Array> {
  const bytes = Buffer.from(text)
  for (let at = 0, n = 0; at < bytes.length; n++) {
    const size = sizes[n % sizes.length] ?? 1
    yield bytes.subarray(at, at + size)
    at += size
  }
}

async function all(chunks: AsyncIterable<Uint8Array>, charsMax = 1_000_000) {
  const events = []
  for await (const { event, data } of serverEvents(chunks, charsMax)) events.push({ event, data })
  return events
}

test('events parse as with eventsource-parser, however the stream is split', async () => {
  const line = fc.string({ unit: 'grapheme' }).map(text => text.replace(/[\r\n\u2028\u2029\0]/g, '_'))
  const event = fc.record({
    id: fc.option(fc.nat()),
    event: fc.constantFrom('change', 'emitted', 'failed', undefined),
    data: fc.array(line, { minLength: 1, maxLength: 3 }),
    comment: fc.boolean(),
    end: fc.constantFrom('\n', '\r\n'),
  })
  const sizes = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1, maxLength: 5 })
  await fc.assert(
    fc.property(fc.array(event), sizes, async (events, cuts) => {
      const text = events
        .map(({ id, event: name, data, comment, end }) =>
          [
            ...(comment ? [': here still', '', ''] : []),
            ...(id === null ? [] : [`id: ${id}`]),
            ...(name === undefined ? [] : [`event: ${name}`]),
            ...data.map(one => `data: ${one}`),
            '',
            '',
          ].join(end),
        )
        .join('')
      const expected: { event: string; data: string }[] = []
      const parser = createParser({
        onEvent: one => expected.push({ event: one.event ?? 'message', data: one.data }),
      })
      parser.feed(text)
      assert.deepEqual(await all(cut(text, cuts)), expected)
      assert.equal(expected.length, events.length)
    }),
  )
})

test('an unterminated event is rejected at the size limit', async () => {
  async function* endless() {
    for (;;) yield Buffer.from('data: more and more')
  }
  await assert.rejects(all(endless(), 1_000), { code: 'InvalidEvent', message: /1000/ })
})

test('an event does not inherit the id of the previous event', async () => {
  const ids = []
  for await (const { id } of serverEvents(cut('id: 2.1\ndata: a\n\ndata: b\n\n', [5]), 100)) ids.push(id)
  assert.deepEqual(ids, ['2.1', undefined])
})
