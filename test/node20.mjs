/**
 * Runs the fast tests on Node.js 20, the oldest major version that is supported. Arguments are those of `run.mjs` after the suite.
 *
 * That version needs another major version of better-sqlite3. So the tests run in a copy of the built project, whose
 * `node_modules` has that one. The first run installs Node.js 20 and better-sqlite3, which may compile SQLite.
 * With `--install` it does only that.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const PACKAGES = { node: '20', 'better-sqlite3': '12' }

const root = join(dirname(fileURLToPath(import.meta.url)), '..')
const installed = join(root, 'node_modules/.cache/node20')
const modules = join(installed, 'node_modules')
const env = { ...process.env, PATH: join(modules, '.bin') + delimiter + process.env.PATH }
const place = join(root, 'dist/node20')
const project = join(place, 'project')

if (!existsSync(join(installed, 'complete'))) install()
if (process.argv.includes('--install')) process.exit()
copyProject()
const { status } = spawnSync('node', ['test/run.mjs', 'fast', '--no-build', ...process.argv.slice(2)], {
  cwd: project,
  env,
  stdio: 'inherit',
})
rmSync(place, { recursive: true, force: true })
process.exitCode = status ?? 1

function install() {
  console.log('installing Node.js 20, and better-sqlite3 for it')
  rmSync(installed, { recursive: true, force: true })
  mkdirSync(installed, { recursive: true })
  const allowScripts = Object.fromEntries(Object.keys(PACKAGES).map(name => [name, true]))
  writeFileSync(join(installed, 'package.json'), JSON.stringify({ private: true, allowScripts }))
  // One after the other: the native module is built for the Node.js that is first on the path.
  for (const [name, version] of Object.entries(PACKAGES))
    execFileSync('npm', ['install', '--prefix', installed, '--no-audit', '--no-fund', `${name}@${version}`], {
      cwd: installed,
      // Full optimization of SQLite takes minutes, which the tests do not win back.
      env: { ...env, JOBS: 'max', CFLAGS: '-O1' },
      stdio: 'inherit',
    })
  writeFileSync(join(installed, 'complete'), '')
}

function copyProject() {
  rmSync(place, { recursive: true, force: true })
  mkdirSync(join(project, 'node_modules'), { recursive: true })
  const copy = path =>
    cpSync(join(root, path), join(project, path), { recursive: true, preserveTimestamps: true })
  const namesIn = (folder, ...left) => readdirSync(join(root, folder)).filter(name => !left.includes(name))
  for (const name of namesIn('.', '.git', 'node_modules', 'dist', 'data')) copy(name)
  for (const name of namesIn('dist', 'node20', 'compile-cache')) copy(join('dist', name))
  // Not links: once a test has removed a socket, Node.js 20 could load a linked package twice (journal/files/sockets.ts).
  const shared = namesIn('node_modules', '.cache', ...Object.keys(PACKAGES))
  for (const name of new Set([...shared, ...readdirSync(modules)])) {
    const from = shared.includes(name) ? join(root, 'node_modules') : modules
    cpSync(join(from, name), join(project, 'node_modules', name), { recursive: true, verbatimSymlinks: true })
  }
  // Some tests read data from beside the project, if it is there.
  if (existsSync(join(root, '../shared'))) symlinkSync(join(root, '../shared'), join(place, 'shared'))
}
