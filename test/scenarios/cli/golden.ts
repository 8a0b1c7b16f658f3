/**
 * Golden files: the accepted output of each command. They are kept in golden/ and compared exactly.
 * PERDURE_GOLDEN=write replaces them with the current output.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from '#test/support/root.ts'

const directory = join(root, 'test/scenarios/cli/golden')

/** @throws AssertionError when `text` differs from the named golden file. */
export function assertGolden(name: string, text: string): void {
  const file = join(directory, `${name}.txt`)
  if (process.env.PERDURE_GOLDEN === 'write') {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, text)
    return
  }
  assert.ok(
    existsSync(file),
    `there is no golden ${file}: run with PERDURE_GOLDEN=write, and read what it wrote`,
  )
  assert.equal(text, readFileSync(file, 'utf8'), `differs from ${file}`)
}
