import assert from 'node:assert/strict'
import { test } from 'node:test'
import { storedAttributes, whereProblem } from '#actors/model/attributes.ts'

const bounds = { attributesMax: 3, attributeCharsMax: 5, attributeValuesMax: 3 }

test('null and undefined attributes are dropped; invalid ones are refused by name', () => {
  const on = new Date(0)
  assert.deepEqual(storedAttributes({ a: 'ann', b: undefined, c: null, d: 0, on }, bounds), {
    a: 'ann',
    d: 0,
    on,
  })
  for (const [given, message] of [
    [undefined, /expected an object, found undefined/],
    [{ total: Number.NaN }, /attribute 'total': .* found NaN/],
    [{ on: new Date(Number.NaN) }, /attribute 'on'/],
    [{ who: { name: 'ann' } }, /attribute 'who': .* found an object/],
    [{ who: 'joanna' }, /attribute 'who' has more than 5 characters/],
    [{ a: 1, b: 2, c: 3, d: 4 }, /too many attributes \(4\): at most 3/],
  ] as const)
    assert.throws(() => storedAttributes(given, bounds), message)
})

test('whereProblem accepts valid conditions and describes invalid ones', () => {
  for (const where of [{}, { a: 1 }, { a: { gt: 1, lte: 3 }, b: { in: ['x'] } }])
    assert.equal(whereProblem(where), undefined)
  for (const where of [null, [], 'a=1']) assert.match(whereProblem(where)!, /^an object/)
  for (const a of [null, {}, { like: 'x' }, { gt: null }, { in: 'x' }, { gt: 1, in: [[]] }])
    assert.match(whereProblem({ a })!, /^a value for 'a'/)
})
