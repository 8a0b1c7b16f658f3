import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const skip = !['linux', 'win32'].includes(process.platform) && 'the rules are simulated only on Linux'

test('the control pipe, erasure, compaction, backup and restore work by the rules of Windows', {
  skip,
}, t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const rules = new URL('../support/windows-rules.ts', import.meta.url).href
  const program = fileURLToPath(new URL('../support/windows-program.ts', import.meta.url))
  const flags = process.platform === 'win32' ? [] : ['--import', rules]
  // On Linux the name of the pipe is that of a socket in the working directory.
  const run = spawnSync(process.execPath, [...flags, program, path], { cwd: path, encoding: 'utf8' })
  assert.equal(run.stdout.trim(), 'done', run.stderr)
})
