import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { decode, encode, normalize } from '#actors/codec/codec.ts'
import { Reference } from '#actors/model/address.ts'
import { callInputHash, inputHash, invokeHash } from '#machines/workflow/input-hash.ts'
import { anyCharacter, anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'

const VALUES: readonly unknown[] = [
  ...[undefined, null, true, 'true', 0, 1, '1', 1n, 1.5, Number.NaN, 2 ** 32 + 1, '', 'é\ud800'],
  ...[[], {}, [[]], [1, 2], [2, 1], [[1], 2], ['a', 'b'], ['ab'], [undefined]],
  ...[{ a: 1, b: 2 }, { a: 2, b: 1 }, { a: { b: 1 } }, { b: { a: 1 } }, { a: null }],
  ...[new Date(1), new Date(2), new Set([1]), new Map([[1, 2]]), new Map([[2, 1]]), /a/, /a/g],
  ...[Buffer.of(1, 2), Buffer.of(2, 1), new Reference('a/1'), new Reference('a/2')],
  ...[new Error('a'), new TypeError('a'), new Error('b'), new Error('a', { cause: 1 })],
  Object.assign(new Error('a'), { code: 'E' }),
  ...['Meet\n    at noon', 'Meet\n    at five', 'at 10:30:00', 'at 10:45:00'],
  ...['see the error at src/a.ts:1:2', 'see the error at src/b.ts:1:2'],
]

test('different inputs have different hashes, which stay the same when they are stored', () => {
  const hashes = VALUES.map(inputHash)
  assert.equal(new Set(hashes).size, VALUES.length)
  assert.deepEqual(
    VALUES.map(value => inputHash(decode(encode(value)))),
    hashes,
  )
})

test('the hashes are those that stored workflows have', () => {
  assert.equal(inputHash(VALUES), 1_329_769_611)
})

test('the order of keys and undefined properties do not count', () => {
  assert.equal(
    inputHash([{ a: 1, b: { c: 2, d: 3 } }]),
    inputHash([{ b: { d: 3, c: 2 }, e: undefined, a: 1 }]),
  )
  const errorWith = (fields: object) => Object.assign(new Error('a'), fields)
  assert.equal(inputHash(errorWith({ a: 1, b: 2 })), inputHash(errorWith({ b: 2, a: 1 })))
})

test('stack frames do not count, however the stack is written, but the text around them does', t => {
  const { stackTraceLimit } = Error
  t.after(() => Object.assign(Error, { stackTraceLimit }))
  Error.stackTraceLimit = 100
  const made = (message: string) => new Error(message, { cause: new Error('below') })
  const deeper = (message: string) => [message].map(one => JSON.parse('0', () => made(one)) as Error)[0]!
  const forms: ((error: Error) => unknown)[] = [
    error => error,
    error => error.stack,
    error => `order 1 failed: ${error.stack} (reported)`,
    error => inspect(error),
    error => JSON.stringify({ stack: error.stack }),
    error => JSON.stringify(error.stack!.split('\n')),
    error => error.stack!.split('\n').map(line => line.trim()),
    error => error.stack!.replaceAll('\n', ' | '),
    ...Array.from({ length: 600 }, (_, more) => (error: Error) => error.stack!.slice(0, 20 + more)),
    error => new Error(`wrapped: ${error.stack}`),
    error => new Map([['stack', error.stack]]),
  ]
  for (const form of forms) {
    const hashOf = (error: Error) => inputHash(normalize(form(error)))
    assert.equal(hashOf(deeper('declined')), hashOf(made('declined')), String(form))
    assert.notEqual(hashOf(made('rejected')), hashOf(made('declined')), String(form))
  }
  const { stack } = made('declined')
  assert.notEqual(inputHash(`${stack} for ann`), inputHash(`${stack} for bob`))
  assert.notEqual(inputHash(`${stack}\npay ann\n${stack}`), inputHash(`${stack}\npay bob\n${stack}`))
})

test('the shortest stack frame does not count', () => {
  assert.equal(inputHash('at .js:1:1'), inputHash(''))
})

test('the hash of an invocation is that of its effect, whatever was hashed or changed before', async () => {
  const name = fc.oneof(
    fc.constantFrom('charge', 'charge#2', 'at a.js:1:2'),
    fc.string({ unit: anyCharacter }),
  )
  await fc.assert(
    fc.property(name, name, anyValue, anyValue, (id, src, value, other) => {
      const check = (input: unknown) =>
        assert.equal(invokeHash(id, src, input), inputHash([{ type: 'invoke', id, src, input }]))
      const changing = [normalize(value)]
      const inputs = [changing, changing[0], normalize(other), undefined]
      for (const noted of inputs)
        for (const input of inputs) {
          assert.equal(callInputHash(noted), inputHash(noted))
          check(input)
          changing.push(changing.length)
          check(changing)
        }
    }),
    { seed: 1, numRuns: runs(2_000) },
  )
})
