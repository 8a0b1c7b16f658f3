import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { decode, encode, takePayload, toJson } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { UnserialisableError } from '#actors/errors/errors.ts'

const values = {
  'an object': '({ receipt: "r-1", lines: [{ n: 1 }, []] })',
  'an object with special values':
    '({ at: new Date(0), lines: [1, undefined, -0, new Map([[1, { a: 2 }]])] })',
  'a list': '[1, [2]]',
  'a date': 'new Date(86400000)',
  'a map': 'new Map([["a", new Set([1])]])',
  'a regular expression': '/a+/gi',
  'an ArrayBuffer': 'new Uint8Array([1, 2]).buffer',
  bytes: 'new Uint8Array([1, 2])',
  floats: 'new Float64Array([1.5])',
  'an error': 'Object.assign(new TypeError("no", { cause: { a: 1 } }), { code: "E" })',
  'an error of a class': 'new (class Refused extends Error { name = "Refused" })("no")',
  'several errors': 'new AggregateError([new Error("one")], "all")',
}

suite('a value from another realm is stored like the same value from this realm', () => {
  for (const [what, code] of Object.entries(values))
    test(what, () => {
      const here: unknown = new Function(`return ${code}`)()
      const there: unknown = runInNewContext(code)
      assert.deepEqual(encode(there), encode(here))
      assert.equal(digest(there), digest(here))
      assert.equal(toJson(there), toJson(here))
      assert.deepEqual(takePayload(there), takePayload(here))
      assert.deepEqual(decode(encode(there)), decode(encode(here)))
    })

  for (const code of ['new (class Order {})()', 'new (class Index extends Map {})()', 'new WeakMap()'])
    test(`${code} is refused, as in this realm`, () => {
      assert.throws(() => encode(runInNewContext(code)), UnserialisableError)
    })
})
