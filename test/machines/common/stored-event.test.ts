import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { parserOf } from '#machines/common/schemas.ts'
import { mismatchOfStored } from '#machines/common/stored-event.ts'

const toDate = z.iso.date().transform(text => new Date(text))
const parserWith = (fields: z.ZodRawShape) => parserOf({ events: { E: z.object(fields) } })!

test('what a schema returns fits that schema', () => {
  const cases: [z.ZodType, unknown][] = [
    [toDate, '2025-12-24'],
    [z.coerce.number(), '5'],
    [z.string().transform(() => undefined), 'x'],
    [z.string().optional(), undefined],
    [z.int().default(5), undefined],
    [z.int().catch(0), 'x'],
    [z.int().nullable(), null],
    [z.union([z.string(), z.undefined()]), undefined],
    [z.unknown(), undefined],
    [z.bigint(), 5n],
    [z.date(), new Date(5)],
    [z.tuple([z.string()], z.int()), ['a', 1]],
    [z.array(z.int().optional()), [1, undefined]],
    [z.record(z.string(), z.int()), { a: 1 }],
    [z.array(z.object({ day: toDate })), [{ day: '2025-12-24' }]],
    [
      z.discriminatedUnion('k', [
        z.object({ k: z.literal('a'), a: z.int() }),
        z.object({ k: z.literal('b') }),
      ]),
      { k: 'b' },
    ],
  ]
  for (const [index, [field, given]] of cases.entries()) {
    const parser = parserWith({ field })
    const { value, problem } = parser.event({ type: 'E', field: given })
    assert.equal(problem, undefined)
    assert.equal(mismatchOfStored(value as never, parser), undefined, `case ${index}`)
  }
})

test('a missing required field or another type is named, and a missing default is not', () => {
  const cases: [z.ZodType, object, string | undefined][] = [
    [z.int(), {}, "it lacks 'field'"],
    [z.int().nullable(), {}, "it lacks 'field'"],
    [toDate, {}, "it lacks 'field'"],
    [z.int(), { field: '5' }, "its 'field' is no integer"],
    [z.string().optional(), { field: null }, "its 'field' is no string"],
    [z.int(), { field: new Date(5) }, "its 'field' is no integer"],
    [z.array(z.object({ sku: z.string() })), { field: [{ sku: 'a' }, {}] }, "it lacks 'field[1].sku'"],
    [z.int().default(5), {}, undefined],
    [z.int().prefault(5), {}, undefined],
    [z.int().optional(), {}, undefined],
  ]
  for (const [field, stored, expected] of cases) {
    const mismatch = mismatchOfStored({ type: 'E', ...stored }, parserWith({ field }))
    assert.equal(mismatch?.message.match(/, and (.*): let/)?.[1], expected)
  }
})
