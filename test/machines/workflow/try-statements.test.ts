import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generatorAround } from '#machines/workflow/try-statements.ts'

/** In each, `«` and `»` mark the body of the generator that has the call of `here`. */
const SOURCES = {
  'a method': 'workflow({ type: 1, *run({ a }, b = {}) «{ try { yield* here() } finally {} }», other() {} })',
  'a function with types':
    'function* f<T extends { a: 1 }>(x: { b: T }): Generator<{ c: 1 }, { d: 2 }[]> «{ if (x) { yield* here() } }»',
  'a function within a try of another':
    'function* outer() { try { yield* all([(function* () «{ yield* here() }»)()]) } finally {} }',
  'a function that has declared another':
    'function* outer() «{ try { function* inner() { yield 1 }\n const x = { a: yield* here() } } finally {} }»',
  'a function with products and strings':
    'class A { static *f() «{ const s = "function* () {", n = 2 * (3); g({ a: yield* here() }) }» }',
}

for (const [name, marked] of Object.entries(SOURCES))
  test(`the generator around a position is found in ${name}`, () => {
    const text = marked.replace(/[«»]/g, '')
    assert.deepEqual(generatorAround(text, text.indexOf('here')), {
      start: marked.indexOf('«'),
      end: marked.indexOf('»') - 1,
    })
  })

test('a position that is no yield of a generator has none, as in a file that has changed', () => {
  for (const text of ['function f() { here() }', 'function* f() {\nhere()\nyield 1 }', ''])
    assert.equal(generatorAround(text, text.indexOf('here')), undefined)
})
