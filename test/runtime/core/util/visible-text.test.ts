/** Untrusted text in a terminal: control and invisible characters are escaped, and JSON keeps its meaning. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { visible, visibleLines } from '#runtime/core/util/visible-text.ts'

test('control and invisible characters are escaped', () => {
  const escapes: Record<string, string> = {
    '\u001b[2J\u001b]0;title\u0007': '\\u001b[2J\\u001b]0;title\\u0007',
    '\u009b31m': '\\u009b31m',
    'paid\r\tnot\n': 'paid\\r\\tnot\\n',
    'user\u202etxt.exe\u202c \u2066x\u2069 \u200f': 'user\\u202etxt.exe\\u202c \\u2066x\\u2069 \\u200f',
    'a\u200bb\ufeffc\u00add\u2028e': 'a\\u200bb\\ufeffc\\u00add\\u2028e',
    'tag \u{e0041}': 'tag \\udb40\\udc41',
  }
  for (const [text, escaped] of Object.entries(escapes)) assert.equal(visible(text), escaped)
  assert.equal(visibleLines('one\ntwo\u001b[A\r\n'), 'one\ntwo\\u001b[A\\r\n')
})

test('readable text in any script, and emoji, stay unchanged', () => {
  for (const text of ['naïve Größe', 'שלום مرحبا', '東京 葛\u{e0100}城', '👩🏽‍💻 ❤️ 🏳️‍🌈 👨‍👩‍👧', '€ 5 – “ja”'])
    assert.equal(visible(text), text)
})

test('escaped JSON parses to the same value, and nothing is escaped twice', async () => {
  const unit = fc.oneof(
    fc.string({ unit: 'binary-ascii' }),
    fc.constantFrom('\u009b', '\u202e', '\u200d', '\u{e0041}', '\u{e0100}', '\ufeff', '葛', '👩'),
  )
  const texts = fc.array(unit).map(parts => parts.join(''))
  await fc.assert(
    fc.property(texts, text => {
      const json = visible(JSON.stringify(text))
      assert.equal(JSON.parse(json), text)
      assert.equal(visible(json), json)
      assert.doesNotMatch(visible(text), /[\p{Cc}\p{Bidi_Control}]/u)
    }),
  )
})
