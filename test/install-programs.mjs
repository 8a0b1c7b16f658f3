/**
 * Installs the programs that `npm test` needs besides Node and nats-server, unless they are there: Chromium, Litestream, promtool and PostgreSQL.
 * A program that cannot be installed is reported here, and its tests fail.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  cachedProgram,
  findChromium,
  findLitestream,
  findPostgres,
  findPromtool,
} from '../dist/test/support/programs.js'

const hasApt = process.platform === 'linux' && succeeds('apt-get', ['--version'], { stdio: 'ignore' })
const isRoot = process.getuid?.() === 0
let isUpdated = false

if (findChromium() === undefined) installChromium()
if (findPromtool() === undefined) installPromtool()
if (findLitestream() === undefined) installLitestream()
if (findPostgres() === undefined) installPostgres()

function installPostgres() {
  console.log('installing PostgreSQL')
  if (!(hasApt && isRoot && apt(['install', '--yes', '--no-install-recommends', 'postgresql'])))
    console.error('could not install PostgreSQL: install it, and put postgres on the PATH')
}

function installChromium() {
  console.log('installing Chromium')
  if (hasApt && isRoot && apt(['install', '--yes', '--no-install-recommends', 'chromium'])) return
  if (!succeeds('playwright-core', ['install', 'chromium']))
    console.error('could not install Chromium: install it, or set CHROMIUM to the path of a browser')
}

/** Takes the one file from Debian's package, which would also start a Prometheus server if it were installed. */
function installPromtool() {
  console.log('installing promtool')
  const target = cachedProgram('promtool')
  mkdirSync(dirname(target), { recursive: true })
  const folder = mkdtempSync(`${target}-`)
  try {
    const name =
      hasApt &&
      ['promtool', 'prometheus'].find(one => apt(['download', one], { cwd: folder, stdio: 'ignore' }))
    if (!name)
      return console.error('could not install promtool: it is part of Prometheus; put it on the PATH')
    execFileSync('dpkg-deb', ['--extract', readdirSync(folder)[0], 'files'], { cwd: folder })
    renameSync(join(folder, 'files/usr/bin/promtool'), target)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Takes the one file from the package of conda-forge. Debian has none. */
function installLitestream() {
  console.log('installing Litestream')
  const target = cachedProgram('litestream')
  mkdirSync(dirname(target), { recursive: true })
  const folder = mkdtempSync(`${target}-`)
  try {
    const args = [
      'create',
      '--yes',
      '--prefix',
      join(folder, 'env'),
      '--override-channels',
      '-c',
      'conda-forge',
      'litestream=0.5.10',
    ]
    if (!['micromamba', 'mamba', 'conda'].some(program => succeeds(program, args)))
      return console.error(
        'could not install Litestream: put version 0.5.10 or later, or micromamba, on the PATH',
      )
    copyFileSync(join(folder, 'env/bin/litestream'), join(folder, 'litestream'))
    renameSync(join(folder, 'litestream'), target)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function apt(args, options) {
  if (isRoot && !isUpdated) isUpdated = succeeds('apt-get', ['-qq', 'update'])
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
