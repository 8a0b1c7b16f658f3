import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'

test('a machine from another copy of xstate is refused with the paths of both copies', async () => {
  const ours = dirname(dirname(fileURLToPath(import.meta.resolve('xstate'))))
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'perdure-xstate-')))
  try {
    const theirs = join(folder, 'node_modules', 'xstate')
    cpSync(ours, theirs, { recursive: true })
    const program = join(folder, 'orders.mjs')
    writeFileSync(
      program,
      `import { defineMachine } from '${new URL('../../../machines/index.js', import.meta.url)}'
       import { createMachine } from 'xstate'
       defineMachine({ machine: createMachine({ id: 'order' }), version: '1' })`,
    )
    await assert.rejects(import(pathToFileURL(program).href), ({ code, message }) => {
      assert.equal(code, 'InvalidDefinition')
      for (const place of [ours, theirs]) assert.ok(message.includes(place), message)
      return true
    })
  } finally {
    rmSync(folder, { recursive: true })
  }
})
