import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'

/** Defines a machine of a copy of xstate that has this version, and returns the error's message with both folders. */
async function refusalOfCopy(version: string) {
  const ours = dirname(dirname(fileURLToPath(import.meta.resolve('xstate'))))
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'perdure-xstate-')))
  try {
    const theirs = join(folder, 'node_modules', 'xstate')
    cpSync(ours, theirs, { recursive: true })
    const manifest = join(theirs, 'package.json')
    writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), version }))
    const program = join(folder, 'orders.mjs')
    writeFileSync(
      program,
      `import { defineMachine } from '${new URL('../../../machines/index.ts', import.meta.url)}'
       import { createMachine } from 'xstate'
       defineMachine({ machine: createMachine({ id: 'order' }), version: '1' })`,
    )
    const { code, message } = await import(pathToFileURL(program).href).catch(error => error)
    assert.equal(code, 'InvalidDefinition')
    return { message: String(message), ours, theirs }
  } finally {
    rmSync(folder, { recursive: true })
  }
}

test('a machine from another copy of xstate is refused with the paths of both copies', async () => {
  const { message, ours, theirs } = await refusalOfCopy('5.28.0')
  for (const place of [ours, theirs]) assert.ok(message.includes(place), message)
})

test('the error for a machine of XState 6 names that version', async () => {
  const { message, theirs } = await refusalOfCopy('6.0.0')
  assert.ok(message.includes(`XState 6.0.0, from ${theirs}: Perdure supports only XState 5`), message)
})
