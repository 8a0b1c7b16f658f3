/** The programs of the README run as they stand, against the bundled package, and print what the README shows. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { blocksOf, readPage, root } from '#test/support/manual.js'

suite('the README', () => {
  const blocks = blocksOf(readPage('README.md'))
  const { path, remove } = temporaryDirectory()
  before(() => {
    mkdirSync(join(path, 'node_modules'))
    symlinkSync(root, join(path, 'node_modules', 'perdure'))
    for (const name of ['xstate', 'tsx'])
      symlinkSync(join(root, 'node_modules', name), join(path, 'node_modules', name))
    writeFileSync(join(path, 'package.json'), '{ "type": "module" }')
  })
  after(remove)

  async function assertPrints(file: string, code: string, stdout: string): Promise<void> {
    writeFileSync(join(path, file), code)
    const { NODE_TEST_CONTEXT: _, ...env } = process.env
    const printed = await promisify(execFile)(process.execPath, ['--import', 'tsx', file], { cwd: path, env })
    assert.equal(printed.stdout, stdout)
  }

  /** Compares what the example prints with the block that follows it, and returns its code. */
  async function runExample(file: string): Promise<string> {
    const index = blocks.findIndex(({ title }) => title === file)
    await assertPrints(file, blocks[index]!.code, blocks[index + 1]!.code)
    return blocks[index]!.code
  }

  test('has a workflow that charges only in its first run', async () => {
    await assertPrints('order.ts', await runExample('order.ts'), 'paid\n')
  })

  test('has a machine whose timer fires', async () => {
    await runExample('trial.ts')
  })

  test('shows the bug that explore finds, and a fix that works', async () => {
    const code = await runExample('explore.ts')
    await assertPrints('explore.ts', code.replace(/(.*step\('charge'.*\n)(.*undo\(.*\n)/, '$2$1'), '')
  })
})
