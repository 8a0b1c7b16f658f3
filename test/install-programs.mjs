/**
 * `npm run test:install`: installs the programs that `npm run test:all` needs, unless they are there. nats-server, promtool, the ORMs, ESLint and
 * Litestream go into the user's cache. Chromium and PostgreSQL are installed with apt, and only by root; other users get Playwright's Chromium.
 */
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { ensureNatsServer, userCache } from '#runtime/tools/testing/nats-server/find-server.ts'
import { cachedEslint, cachedOrms, cachedProgram, PROGRAMS } from './support/programs.ts'

const INSTALLERS = {
  'nats-server': installNatsServer,
  chromium: () =>
    aptInstall('chromium-headless-shell') || succeeds('playwright-core', ['install', 'chromium']),
  postgres: () => aptInstall('postgresql'),
  orms: () => installPackages('orms', cachedOrms(), generatePrismaClient),
  eslint: () => installPackages('eslint', cachedEslint()),
  promtool: () => cache('promtool', fetchPromtool),
  litestream: () => cache('litestream', fetchLitestream),
}

const hasApt = process.platform === 'linux' && succeeds('apt-get', ['--version'], { stdio: 'ignore' })
const isRoot = process.getuid?.() === 0
let isUpdated = false

for (const [name, install] of Object.entries(INSTALLERS)) {
  const { find, advice } = PROGRAMS[name]
  if (await find()) continue
  console.log(`installing ${name}`)
  await install()
  if (await find()) continue
  console.error(`could not install ${name}: ${advice}`)
  process.exitCode = 1
}

async function installNatsServer() {
  try {
    await ensureNatsServer()
  } catch (error) {
    console.log(error.message)
    if (hasApt) await userCache().fill(fetchDebianNatsServer)
  }
}

/**
 * Takes the one file from Debian's unstable suite, since the stable ones are too old. apt checks its signature, and keeps its
 * state in `folder`, so the system's sources and packages do not change.
 */
function fetchDebianNatsServer(folder) {
  console.log("trying Debian's build of nats-server")
  updateApt()
  const query = ['indextargets', '--format', '$(SITE)', 'Created-By: Packages']
  const mirrors = new Set(execFileSync('apt-get', query, { encoding: 'utf8' }).match(/\S+/g))
  for (const name of ['lists/partial', 'cache/archives/partial'])
    mkdirSync(join(folder, name), { recursive: true })
  const settings = [
    `Dir::Etc::SourceList=${join(folder, 'sources.list')}`,
    'Dir::Etc::SourceParts=/dev/null',
    `Dir::State::Lists=${join(folder, 'lists')}`,
    `Dir::Cache=${join(folder, 'cache')}`,
    'Acquire::Languages=none',
    // As root, apt would download as an unprivileged user that cannot write here.
    'APT::Sandbox::User=root',
    'APT::Update::Error-Mode=any',
  ].flatMap(setting => ['-o', setting])
  for (const mirror of mirrors) {
    writeFileSync(join(folder, 'sources.list'), `deb ${mirror} sid main\n`)
    if (apt([...settings, 'update']) && apt([...settings, 'download', 'nats-server'], { cwd: folder }))
      return extract(folder, 'usr/sbin/nats-server')
  }
  return undefined
}

/** Takes the one file from Debian's package, which would also start a Prometheus server if it were installed. */
function fetchPromtool(folder) {
  const download = name => apt(['download', name], { cwd: folder, stdio: 'ignore' })
  return hasApt && ['promtool', 'prometheus'].some(download) && extract(folder, 'usr/bin/promtool')
}

/** Takes the one file from the package of conda-forge. Debian has none. */
function fetchLitestream(folder) {
  const channel = ['--override-channels', '-c', 'conda-forge']
  const args = ['create', '--yes', '--prefix', join(folder, 'env'), ...channel, 'litestream=0.5.10']
  const isFetched = ['micromamba', 'mamba', 'conda'].some(program => succeeds(program, args))
  return isFetched && join(folder, 'env/bin/litestream')
}

/** Installs the packages that a folder of `test` lists. The target gets its name only when it is complete. */
function installPackages(name, target, finish = () => true) {
  mkdirSync(dirname(target), { recursive: true })
  const cwd = mkdtempSync(`${target}-`)
  cpSync(new URL(name, import.meta.url), cwd, { recursive: true })
  const isInstalled =
    succeeds('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd }) && finish(cwd)
  if (isInstalled) renameSync(cwd, target)
  else rmSync(cwd, { recursive: true, force: true })
}

function generatePrismaClient(cwd) {
  // Prisma downloads its engine for migrations unless it is given a path. Generating a client does not need that engine.
  const env = { ...process.env, PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CHECKPOINT_DISABLE: '1' }
  return succeeds(process.execPath, ['node_modules/prisma/build/index.js', 'generate', '--no-hints'], {
    cwd,
    env,
  })
}

/** Caches the file that `fetch` returns. The file gets its name only when it is complete. */
function cache(name, fetch) {
  const target = cachedProgram(name)
  mkdirSync(dirname(target), { recursive: true })
  const folder = mkdtempSync(`${target}-`)
  try {
    const file = fetch(folder)
    if (!file) return
    copyFileSync(file, join(folder, name))
    renameSync(join(folder, name), target)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Unpacks the Debian package in `folder`, and returns the path of that file of it. */
function extract(folder, file) {
  const archive = readdirSync(folder).find(name => name.endsWith('.deb'))
  execFileSync('dpkg-deb', ['--extract', archive, 'files'], { cwd: folder })
  return join(folder, 'files', file)
}

function aptInstall(name) {
  return hasApt && isRoot && apt(['install', '--yes', '--no-install-recommends', name])
}

function updateApt() {
  if (isRoot && !isUpdated) isUpdated = succeeds('apt-get', ['-qq', 'update'])
}

function apt(args, options) {
  updateApt()
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }
  return succeeds('apt-get', ['-qq', '-o', 'Acquire::Retries=3', ...args], { env, ...options })
}

function succeeds(program, args, options) {
  try {
    execFileSync(program, args, { stdio: ['ignore', 'ignore', 'inherit'], ...options })
    return true
  } catch {
    return false
  }
}
