import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Packr } from 'msgpackr'
import { decodeReceived, encode, takePayload } from '#actors/codec/codec.ts'
import { packDeep } from '#actors/codec/deep-packer.ts'
import { limits } from '#actors/limits/limits.ts'

test('objects with reserved keys may be nested as deeply as others', () => {
  const levels = limits.payloadDepthMax
  const text = `${'{"__proto__":'.repeat(levels)}1${'}'.repeat(levels)}`
  const { value } = takePayload(JSON.parse(text))
  assert.equal(JSON.stringify(decodeReceived(encode({ event: value }))), `{"event":${text}}`)
})

test('a tree that overflows the stack has the bytes that msgpackr would write', () => {
  const packr = new Packr({ useRecords: false, variableMapSize: true })
  const keys = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, [at]]))
  const core = [keys(15), keys(16), new Array(0x1_0000).fill(-1), Buffer.of(1), null, undefined, 'é', 0.5, {}]
  const levels = 50_000
  let tree: unknown = core
  for (let level = 0; level < levels; level++) tree = [tree]
  assert.ok(packDeep(packr, tree).equals(Buffer.concat([Buffer.alloc(levels, 0x91), packr.pack(core)])))
})
