import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { decode, decodeReceived, encode, encodePayload } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'

const cloning = new Packr({ structuredClone: true })

test('whatever Perdure encodes is received as it is decoded', async () => {
  const isSame = (value: unknown) => assert.deepEqual(encode(decodeReceived(encode(value))), encode(value))
  await fc.assert(fc.property(anyValue, isSame), { numRuns: runs(2_000) })
  let deepest: unknown = 1n
  for (let level = 0; level < limits.payloadDepthMax; level++) deepest = { '\0': deepest }
  assert.deepEqual(encode(decodeReceived(encodePayload(deepest))), encode(deepest))
  assert.throws(() => encodePayload({ '\0': { '\0': deepest } }), /nested deeper than/)
})

test("msgpackr's records, references and types are received as a tree", () => {
  const address = { city: 'Oslo' }
  const rows = Array.from({ length: 200 }, (_, index) => ({ [`key${index % 10}`]: index }))
  const value = {
    from: address,
    to: address,
    rows,
    at: new Date(5),
    tags: new Set([70]),
    big: 2n ** 80n,
    is: /a/g,
  }
  const received = decodeReceived(cloning.pack(value)) as typeof value
  assert.deepEqual(received, value)
  assert.notEqual(received.from, received.to)
})

test('a few bytes that stand for a huge value are refused', () => {
  let graph: object = {}
  for (let level = 0; level < 34; level++) graph = { a: graph, b: graph }
  assert.throws(
    () => decodeReceived(cloning.pack(graph)),
    /references that stand for more than 4194304 bytes/,
  )
  assert.throws(() => decode(cloning.pack(graph)), /disabled/)

  const cycle: unknown[] = []
  cycle.push(cycle)
  assert.throws(() => decodeReceived(cloning.pack(cycle)), /as in a cycle/)

  const row = () => ({ ['k'.repeat(10_000)]: 0 })
  assert.throws(() => decodeReceived(cloning.pack(Array.from({ length: 1_000 }, row))), /records whose keys/)

  for (const parts of [
    ['bytes', 2 ** 32 - 1],
    ['buffer', { length: 2 ** 31 }],
    ['new', 2 ** 31],
  ]) {
    const bytes = Buffer.concat([Buffer.of(0xc1), new Packr({ useRecords: false }).pack({ '\0': parts })])
    assert.throws(() => decodeReceived(bytes), /value of kind/)
  }
})

test('records with ids of two bytes are read', () => {
  const shapes = Array.from({ length: 150 }, (_, index) => ({ [`key${index}`]: index, text: 'a' }))
  const value = [...shapes, ...shapes]
  assert.deepEqual(decodeReceived(new Packr({ maxOwnStructures: 200 }).pack(value)), value)
})

test('the key __proto__ from another encoder is refused, and not renamed', () => {
  const value = JSON.parse('{"a":{"b":"__proto__","__proto__":1}}')
  for (const packr of [new Packr({ useRecords: false }), new Packr()])
    assert.throws(() => decodeReceived(packr.pack(value)), /the key '__proto__'/)
  assert.throws(
    () => decodeReceived(Buffer.from('\x81\xd9\x09__proto__\x01', 'latin1')),
    /the key '__proto__'/,
  )
  assert.deepEqual(decodeReceived(cloning.pack({ b: '__proto__' })), { b: '__proto__' })
  assert.deepEqual(decodeReceived(encode(value)), value)
})
