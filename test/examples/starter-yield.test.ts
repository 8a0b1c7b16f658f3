/** Runs the starter's check for a forgotten `yield*` in a project that has such mistakes. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '#test/support/root.ts'

const FORGETFUL = `type Step<Result> = Generator<object, Result, unknown>
declare function sleep(ms: number): Step<void>
function* remind() { yield* sleep(1) }
export function* run(tools: { mail(): Step<string>; emit(): void }) {
  remind()
  yield* remind()
  if (Date.now() > 0) tools.mail()
  tools.emit()
}`

test("the starter's test names each step and helper that lacks its yield*", t => {
  // Here the compiler and the types of Node resolve to those of the repository.
  const cwd = mkdtempSync(join(root, 'dist', 'yield-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  for (const path of ['package.json', 'tsconfig.json', 'test/yield.test.ts'])
    cpSync(join(root, 'examples/starter', path), join(cwd, path))
  mkdirSync(join(cwd, 'src'))
  writeFileSync(join(cwd, 'src/order.ts'), FORGETFUL)
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { status, stdout } = spawnSync(process.execPath, ['test/yield.test.ts'], {
    cwd,
    env,
    encoding: 'utf8',
  })
  assert.equal(status, 1, stdout)
  assert.deepEqual(
    new Set(stdout.match(/order\.ts:\d+(?=: add yield\*)/g)),
    new Set(['order.ts:5', 'order.ts:7']),
    stdout,
  )
})
