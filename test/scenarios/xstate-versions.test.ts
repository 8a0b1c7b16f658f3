/** Perdure with the oldest and the newest release of XState, which package.json pins under other names, and with one that it does not know. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { NEWEST_TESTED } from '#machines/common/xstate-version.ts'
import { root } from '#test/support/root.ts'

const require = createRequire(import.meta.url)
const folderOf = (name: string) => dirname(require.resolve(`${name}/package.json`))
const COMPARISONS = [
  '../contracts/beside-xstate/walks.test.ts',
  '../contracts/families/walks.test.ts',
  '../machines/statechart/interpreter/executor.test.ts',
]

/** Loads modules in a process in which `xstate` is the package in that folder. Its output begins with the version. */
async function loadWith(folder: string, modules: readonly string[]): Promise<string> {
  const program = `
    import { createRequire, registerHooks } from 'node:module'
    const parentURL = ${JSON.stringify(pathToFileURL(join(folder, 'package.json')))}
    registerHooks({
      resolve(name, context, next) {
        if (name === 'xstate/package.json') return { url: parentURL, shortCircuit: true }
        return next(name, name === 'xstate' ? { ...context, parentURL } : context)
      },
    })
    console.log(createRequire(import.meta.resolve('xstate'))('../package.json').version)
    await Promise.all(${JSON.stringify(modules)}.map(name => import(name)))`
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const options = {
    cwd: dirname(fileURLToPath(import.meta.url)),
    env: { ...env, PERDURE_TEST_EFFORT: 'short' },
  }
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--test-reporter=tap', '-e', program],
    options,
  ).catch(error => assert.fail(error.stdout + error.stderr))
  return stdout
}

const oldest: string = require(join(root, 'package.json')).peerDependencies.xstate.slice(1)

for (const [name, version] of [
  ['xstate-oldest', oldest],
  ['xstate-newest', NEWEST_TESTED],
] as const)
  test(`machines behave as in XState ${version}`, async () => {
    assert.match(
      await loadWith(folderOf(name), COMPARISONS),
      new RegExp(`^${version}\n.*# pass [1-9]\\d\n# fail 0`, 's'),
    )
  })

test('an untested release is refused only if it lacks an internal', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-xstate-'))
  t.after(() => rmSync(folder, { recursive: true }))
  cpSync(folderOf('xstate-newest'), folder, { recursive: true })
  const replace = (file: string, from: string, to: string) =>
    writeFileSync(join(folder, file), readFileSync(join(folder, file), 'utf8').replaceAll(from, to))
  replace('package.json', NEWEST_TESTED, '5.100.0')
  assert.equal(await loadWith(folder, ['perdure']), '5.100.0\n')
  for (const file of readdirSync(join(folder, 'dist')))
    if (file.endsWith('.js')) replace(`dist/${file}`, 'idMap', 'statesById')
  await assert.rejects(
    loadWith(folder, ['perdure']),
    /XState 5\.100\.0 lacks internals that Perdure uses \(machine\.idMap\)/,
  )
})
