import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertSupportedNode, openDatabase } from '#journal/files/database.ts'

test('an older Node.js is refused before SQLite can crash it', () => {
  assert.throws(() => assertSupportedNode({ node: '24.11.0' }), {
    code: 'Unsupported',
    message: 'Perdure needs Node.js 26 or later, but this is 24.11.0',
  })
  assertSupportedNode({ node: '26.0.0' })
  assertSupportedNode({ node: '24.3.0', bun: '1.3.0' })
})

test("every connection flushes the drive's cache on macOS, in commits and in checkpoints", t => {
  const db = openDatabase(':memory:', {})
  t.after(() => db.close())
  for (const name of ['fullfsync', 'checkpoint_fullfsync'])
    assert.equal(db.pragma(name, { simple: true }), 1, name)
})
