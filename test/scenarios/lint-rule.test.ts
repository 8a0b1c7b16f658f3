/** Runs the manual's lint rule, as the page has it, on the examples and against the package's `.d.ts` files. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join, relative } from 'node:path'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { findEslint } from '#test/support/programs.ts'
import { root } from '#test/support/root.ts'

interface Result {
  readonly filePath: string
  readonly messages: readonly { line: number; message: string }[]
}

const FORGETFUL = `import { activity, defineWorkflow, saga, sleep, step, undo } from 'perdure'
function* helper() { yield* sleep(1) }
defineWorkflow({ type: 'forgetful', actors: { mail: activity(async () => {}) }, *run({ mail, log }) {
  step('charge', () => {}) // forgotten
  undo(helper) // forgotten
  saga(helper) // forgotten
  sleep('1d') // forgotten
  mail() // forgotten
  helper() // forgotten
  yield* helper()
  log.info('done')
} })`

/** Most of the time goes into the types of machines and agents, so only the soak checks the examples with those. */
const EXAMPLES = isSoak ? ['apps', 'examples'] : ['examples/workflows']
/** Other files are not checked. */
const MAY_YIELD = /\byield\b|function\s*\*|\*\w+\(|\b(defineWorkflow|Steps?|step|saga|undo)[(<]/

function saveFiles(page: string, folder: string): void {
  mkdirSync(folder, { recursive: true })
  for (const { title, code } of blocksOf(readPage(page)))
    if (/\.(ts|js|json)$/.test(title)) writeFileSync(join(folder, title), code)
}

test('the lint rule finds each forgotten yield*, and none in the examples', t => {
  // Here `perdure` resolves to the package, and the examples find their dependencies.
  const cwd = mkdtempSync(join(root, 'dist', 'lint-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  symlinkSync(join(findEslint()!, 'node_modules'), join(cwd, 'node_modules'), 'junction')
  saveFiles('docs/start/workflow.md', cwd)
  saveFiles('docs/reference/tooling.md', cwd)
  saveFiles('docs/guides/payments.md', join(cwd, 'payments'))
  // Without their own settings the examples are one program, whose types are loaded once.
  const filter = (path: string) => !/(tsconfig\.json|package\.json|node_modules)$/.test(path)
  for (const folder of EXAMPLES) cpSync(join(root, folder), join(cwd, folder), { recursive: true, filter })
  writeFileSync(join(cwd, 'examples/forgetful.ts'), FORGETFUL)
  const checkout = readFileSync(join(cwd, 'checkout.ts'), 'utf8')
  writeFileSync(join(cwd, 'edited.ts'), checkout.replace("yield* step('reserve'", "step('reserve'"))

  const examples = (isSoak ? EXAMPLES : ['examples'])
    .flatMap(folder =>
      readdirSync(join(cwd, folder), { recursive: true, encoding: 'utf8' }).map(path => join(folder, path)),
    )
    .filter(path => path.endsWith('.ts') && MAY_YIELD.test(readFileSync(join(cwd, path), 'utf8')))

  const eslint = ['node_modules/eslint/bin/eslint.js', '--format', 'json', '*.ts', 'payments', ...examples]
  const { status, stdout, stderr } = spawnSync(process.execPath, eslint, { cwd, encoding: 'utf8' })
  assert.equal(status, 1, stderr)
  const results = new Map(
    (JSON.parse(stdout) as Result[]).map(one => [relative(cwd, one.filePath), one.messages]),
  )
  for (const path of examples) assert.ok(results.has(path), `${path} was not checked`)

  const expected = (path: string, code: string, mark: string) =>
    code.split('\n').flatMap((line, index) => (line.includes(mark) ? `${path}:${index + 1} Add yield*` : []))
  assert.deepEqual(
    [...results]
      .flatMap(([path, found]) => found.map(({ line, message }) => `${path}:${line} ${message}`))
      .sort(),
    [
      ...expected('edited.ts', checkout, "step('reserve'"),
      ...expected('examples/forgetful.ts', FORGETFUL, '// forgotten'),
    ],
  )
})
