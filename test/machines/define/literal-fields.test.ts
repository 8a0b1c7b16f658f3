import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namesNoFieldBeyond } from '#machines/define/literal-fields.ts'

const FIELDS = { cents: '?', price: { net: '?' } }

test('a literal whose fields the actor has shows that no field is new', () => {
  for (const text of [
    '({ input }) => ({ cents: plans[input.plan].cents })',
    'input=>({"cents":f(a,b),price:{net:1},})',
    '({ input }) => { const { cents } = plans[input.plan]; return { cents } }',
    'context({ input }) { check(input)\n return ({ cents: `a\x24{b, c}` /* , fee */ }); }',
  ])
    assert.equal(namesNoFieldBeyond(FIELDS, text), true, text)
})

test('any other text leaves that open', () => {
  for (const text of [
    '() => ({ cents: 1, fee: 5 })',
    '() => ({ price: { net: 1, tax: 1 } })',
    '() => ({ price: priceOf(plan) })',
    '() => ({ price: { ...plan } })',
    '() => ({ cents: {} })',
    '() => ({ cents: 1, ...more })',
    '() => ({ [cents]: 1 })',
    '() => ({ get cents() { return 1 } })',
    '() => ({ cents: 1 }).other',
    '() => ({ cents: 1 }, more)',
    '() => helper({ cents: 1 })',
    '() => { if (isGift) { return gift } return { cents: 1 } }',
    '() => { return { cents: 1 } && more }',
    'function () { [native code] }',
    undefined,
  ])
    assert.equal(namesNoFieldBeyond(FIELDS, text), false, text)
})
