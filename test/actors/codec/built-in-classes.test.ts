import assert from 'node:assert/strict'
import { test } from 'node:test'
import { opaqueEntries } from '#actors/codec/classes.ts'
import { decode, encode, normalize, toEventJson, toJson, toReplyJson } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { fromTaggedJson } from '#actors/codec/tagged-json.ts'
import { revived } from '#runtime/addons/web/values.ts'
import { redacted } from '#runtime/core/util/redacted-value.ts'
import { defineClass } from '#runtime/index.ts'

const day = Temporal.PlainDate.from('2026-01-02')

function opaque(name: string, value: unknown): object {
  return Object.setPrototypeOf(Object.fromEntries(opaqueEntries(name, value)), null)
}

test('an event without Temporal values has the bytes and the digest that 2.0 gave it', () => {
  const plain = { type: 'PAY', cents: -900, items: [{ sku: 'tea' }], note: undefined }
  const special = { ...plain, at: new Date(5), ids: new Set([1n]), scores: new Float32Array([1.5]) }
  const stored = [plain, special].map(event => [Buffer.from(encode(event)).toString('base64'), digest(event)])
  assert.deepEqual(stored, [
    [
      'hKR0eXBlo1BBWaVjZW50c8vAjCAAAAAAAKVpdGVtc5GBo3NrdaN0ZWGkbm90ZdQAAA==',
      '8a93d752732235f670ae33295987a6d7',
    ],
    [
      'wYekdHlwZaNQQVmlY2VudHPR/HylaXRlbXORgaNza3WjdGVhpG5vdGXUAACiYXSBoQCSpGRhdGUFo2lkc4GhAJKjc2V0kYGhAJKmYmlnaW50oTGmc2NvcmVzgaEAkqxGbG9hdDMyQXJyYXnEBAAAwD8=',
      '582578aa03cb977806ece7f37b1b0010',
    ],
  ])
})

test('a Temporal value is stored like an instance of a registered class, which 2.0 can read', () => {
  assert.deepEqual(encode(day), encode(opaque('perdure:PlainDate', '2026-01-02')))
})

test('a duration keeps the fields that its ISO string would balance', () => {
  const { seconds, milliseconds } = normalize(Temporal.Duration.from({ seconds: 1, milliseconds: 1_500 }))
  assert.deepEqual([seconds, milliseconds], [1, 1_500])
})

test("a zoned time keeps its instant, with a historical offset and after a change of its zone's rules", () => {
  const historical = Temporal.Instant.fromEpochMilliseconds(0).toZonedDateTimeISO('Africa/Monrovia')
  assert.equal(normalize(historical).epochMilliseconds, 0)
  const outdated = opaque('perdure:ZonedDateTime', '1970-01-01T05:00:00+05:00[Europe/Berlin]')
  assert.equal(Object(decode(encode(outdated))).epochMilliseconds, 0)
})

test("a subclass of one of Temporal's types is refused", () => {
  class Birthday extends Temporal.PlainDate {}
  assert.throws(() => encode({ on: new Birthday(2026, 1, 2) }), /on is an instance of Birthday/)
})

test('plain JSON has ISO strings and ordinary objects, and tagged JSON has the types', () => {
  const value = { day, groups: Object.groupBy([1], () => '$tea') }
  assert.equal(toReplyJson(value), '{"day":"2026-01-02","groups":{"$$tea":[1]}}')
  assert.equal(toEventJson(value), '{"day":{"$PlainDate":"2026-01-02"},"groups":{"$$tea":[1]}}')
  assert.equal(toJson(value), '{"day":{"$PlainDate":"2026-01-02"},"groups":{"$bare":[["$tea",[1]]]}}')
  assert.throws(() => fromTaggedJson('{"$PlainDate":"soon"}'), RangeError)
  assert.equal(toReplyJson(redacted(day, new Set(['value']))), '"2026-01-02"')
})

test('a browser without Temporal gets the ISO string', t => {
  const global = Object.getOwnPropertyDescriptor(globalThis, 'Temporal')!
  const json = JSON.parse(toJson({ day }))
  Reflect.deleteProperty(globalThis, 'Temporal')
  t.after(() => Object.defineProperty(globalThis, 'Temporal', global))
  assert.deepEqual(
    revived(json, () => assert.fail('there are no blobs')),
    { day: '2026-01-02' },
  )
})

test('a type that the program has registered keeps its stored form', () => {
  // No other test in this process may meet the registration, so it takes only one value.
  const noon = Temporal.PlainTime.from('12:00')
  defineClass('Noon', { is: value => value === noon, encode: () => 12, decode: () => noon })
  assert.deepEqual(encode(noon), encode(opaque('Noon', 12)))
})
