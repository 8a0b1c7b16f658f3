import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode, normalize, takePayload, toErrorValue, toJson } from '#actors/codec/codec.ts'

function graphOf(pair: (inner: unknown) => unknown): unknown {
  let graph: unknown = 1
  for (let level = 0; level < 60; level++) graph = pair(graph)
  return graph
}

const huge: Record<string, unknown> = {
  'an array with a huge index': Object.assign([], { 4000000000: 1 }),
  'an array of holes after a date': Object.assign([new Date(0)], { 200000000: 1 }),
  'a graph of objects': graphOf(inner => ({ a: inner, b: inner })),
  "a graph in an error's errors": Object.assign(new Error('no'), {
    errors: graphOf(inner => ({ a: inner, b: inner })),
  }),
  'a graph of maps': graphOf(inner => new Map([1, 2].map(key => [key, inner]))),
}

for (const [name, value] of Object.entries(huge))
  test(`${name} is refused by all that encodes or copies`, () => {
    for (const take of [encode, normalize, takePayload, toJson])
      assert.throws(() => take({ value }), { name: 'UnserialisableError', message: /is too large/ })
    assert.equal(toErrorValue(Object.assign(new Error('no'), { details: value })).message, 'no')
  })

test('a long string that is repeated without end is refused', () => {
  const value = new Array(100_000).fill('x'.repeat(1_000_000))
  for (const take of [encode, toJson]) assert.throws(() => take(value), /is too large/)
})

test('a large value, and one with repeated parts and holes, is stored', () => {
  const row = { cells: [1, 2, 3, 4, 5, 6, 7, 8] }
  const value = { text: 'x'.repeat(20_000_000), rows: new Array(1_000).fill(row), holes: new Array(3) }
  const expected = { ...value, holes: [undefined, undefined, undefined] }
  assert.deepEqual(decode(encode(value)), expected)
  assert.deepEqual(decode(encode([new Date(0), value])), [new Date(0), expected])
})
