/**
 * Gives a checkout the better-sqlite3 that its Node.js runs. The lock file has version 13, which comes prebuilt but needs Node.js 22.
 * On Node.js 20, version 12 takes its place. The lock file in `node20/` nests all its dependencies (`--install-strategy=shallow`), so
 * that one folder holds all of it.
 */
import { execSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'

const MODULES = join(import.meta.dirname, '../node_modules')
const INSTALLED = join(MODULES, 'better-sqlite3')
/** Each `npm install` puts version 13 back, but leaves this copy alone, so SQLite is not compiled again. `npm ci` removes it. */
const KEPT = join(MODULES, '.better-sqlite3-12')
const isNode20 = process.versions.node.startsWith('20.')

/** Ends the process with a message if the packages were installed for another Node.js. */
export function requireMatchingSqlite() {
  if (hasVersion12() === isNode20) return
  const other = isNode20 ? '22 or later' : '20'
  console.error(
    `This checkout's packages are those for Node.js ${other}, but this is Node.js ${process.versions.node}. Run 'npm ci' again.`,
  )
  process.exit(1)
}

export function installMatchingSqlite() {
  if (!isNode20 || hasVersion12()) return
  console.log('Node.js 20 needs better-sqlite3 12: installing it in place of 13.')
  if (!existsSync(KEPT)) buildVersion12()
  rmSync(INSTALLED, { recursive: true })
  cpSync(KEPT, INSTALLED, { recursive: true, verbatimSymlinks: true })
}

function buildVersion12() {
  const staging = join(MODULES, '.node20')
  const built = join(staging, 'node_modules/better-sqlite3')
  cpSync(join(import.meta.dirname, 'node20'), staging, { recursive: true })
  execSync('npm ci --prefix . --ignore-scripts --no-audit --no-fund --loglevel=error', {
    cwd: staging,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  // These are the two halves of its install script. They run apart, so that the long one can be announced.
  if (spawnSync('npm exec --no -- prebuild-install', { cwd: built, shell: true }).status !== 0) compile(built)
  renameSync(built, KEPT)
  rmSync(staging, { recursive: true })
}

function compile(cwd) {
  console.log('No prebuilt binary could be downloaded: compiling SQLite, which takes about a minute.')
  // Full optimization takes twice as long to compile, and an order then costs the same CPU time.
  const env = { JOBS: 'max', CFLAGS: '-O1', ...ownHeaders(), ...process.env }
  const { status, stderr } = spawnSync('npm run build-release', {
    cwd,
    env,
    shell: true,
    maxBuffer: Infinity,
  })
  if (status === 0) return
  console.error(
    `${stderr}\nSQLite could not be compiled. Install Python, make and a C++ compiler, or use Node.js 22.14 or later, which needs none.`,
  )
  process.exit(1)
}

/** node-gyp downloads the headers of Node.js unless it is told where they are, and a closed network refuses that. */
function ownHeaders() {
  const prefix = join(process.execPath, '../..')
  return existsSync(join(prefix, 'include/node/node.h')) ? { npm_config_nodedir: prefix } : {}
}

function hasVersion12() {
  return JSON.parse(readFileSync(join(INSTALLED, 'package.json'), 'utf8')).version.startsWith('12.')
}
