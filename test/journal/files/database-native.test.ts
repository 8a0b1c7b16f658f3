import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assertCompatible, openDatabase } from '#journal/files/database.js'

suite('the SQLite binding', () => {
  test('that would crash on this Node is refused before it is loaded, with what to install', () => {
    assert.throws(() => assertCompatible('20.20.2', '13.2.0'), {
      code: 'NativeModuleMissing',
      message: /13\.2\.0 does not run on Node 20\.20\.2: use Node 22\.14 or later .*, or .*better-sqlite3@12/,
    })
    for (const node of ['22.0.0', '22.13.1', '23.5.0'])
      assert.throws(() => assertCompatible(node, '13.2.0'), { code: 'NativeModuleMissing' })
  })
  test('that is compatible is accepted', () => {
    for (const [node, installed] of [
      ['20.20.2', '12.11.1'],
      ['22.0.0', '12.11.1'],
      ['22.14.0', '13.2.0'],
      ['23.6.0', '13.2.0'],
      ['24.0.0', '13.2.0'],
      ['20.20.2', undefined],
    ] as const)
      assertCompatible(node, installed)
  })
})

test("every connection flushes the drive's cache on macOS, in commits and in checkpoints", t => {
  const db = openDatabase(':memory:', {})
  t.after(() => db.close())
  for (const name of ['fullfsync', 'checkpoint_fullfsync'])
    assert.equal(db.pragma(name, { simple: true }), 1, name)
})
