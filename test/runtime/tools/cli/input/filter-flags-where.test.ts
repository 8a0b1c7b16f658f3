import assert from 'node:assert/strict'
import { test } from 'node:test'
import { condition } from '#runtime/tools/cli/input/filter-flags.ts'

test('conditions are parsed, and several for one attribute are combined', () => {
  const where = [
    'customer=ann',
    'total>100',
    'total <= 2.5e3',
    'zip="04103"',
    'paid=true',
    'since>=2026-01-01',
  ]
  assert.deepEqual(
    where.reduce((before, text) => condition(text, before), {}),
    {
      customer: { in: ['ann'] },
      total: { gt: 100, lte: 2500 },
      zip: { in: ['04103'] },
      paid: { in: [true, 'true'] },
      since: { gte: '2026-01-01' },
    },
  )
  assert.deepEqual(condition('n=7'), { n: { in: [7, '7'] } })
  assert.deepEqual(condition('note=a=b>c'), { note: { in: ['a=b>c'] } })
  assert.deepEqual(condition('note='), { note: { in: [''] } })
})

test('a malformed or repeated condition is refused with an explanation', () => {
  for (const text of ['customer', '=ann', ''])
    assert.throws(() => condition(text), /customer=ann or total>100/)
  assert.throws(() => condition('total>2', condition('total>1')), /'total' is compared by '>' twice/)
})
