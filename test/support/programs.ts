/** Finds the programs that tests need besides Node. */
import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, dirname, join } from 'node:path'
import { findInstalledServer, userCache } from '#runtime/tools/testing/nats-server/find-server.ts'
import { root } from './root.ts'

/** The programs that test/install-programs.mjs installs, each with another way to get it. */
export const PROGRAMS: Readonly<Record<string, { find(): unknown; advice: string }>> = {
  'nats-server': { find: findInstalledServer, advice: 'set PERDURE_NATS_SERVER to the path of a server' },
  chromium: { find: findChromium, advice: 'set CHROMIUM to the path of a browser' },
  postgres: { find: findPostgres, advice: 'install PostgreSQL and put it on the PATH' },
  orms: { find: findOrms, advice: 'check that npm can install the packages of test/orms' },
  eslint: { find: findEslint, advice: 'check that npm can install the packages of test/eslint' },
  promtool: { find: findPromtool, advice: 'install Prometheus and put it on the PATH' },
  litestream: { find: findLitestream, advice: 'put version 0.5.10 or later on the PATH' },
}

/**
 * The value of `skip` for a test that needs this program: false if it is installed, and otherwise how to get it.
 * @throws in CI, if the program is missing
 */
export async function lacks(name: string): Promise<string | false> {
  const known = PROGRAMS[name]
  if (known ? await known.find() : onPath(name).some(existsSync)) return false
  const advice = known
    ? `run 'npm run test:install', or ${known.advice}`
    : 'install it with your package manager'
  const reason = `${name} is missing: ${advice}`
  if (process.env.CI) throw new Error(reason)
  return reason
}

export function findChromium(): string | undefined {
  // Loaded only here: it would add its time and memory to every bench.
  const { chromium }: typeof import('playwright-core') = createRequire(import.meta.url)('playwright-core')
  // The full browser spends seconds of CPU on each window, even if it is headless.
  const installed = [...onPath('chromium-headless-shell'), ...onPath('chromium')]
  return process.env.CHROMIUM ?? [...installed, chromium.executablePath()].find(existsSync)
}

export function findPromtool(): string | undefined {
  return [...onPath('promtool'), cachedProgram('promtool')].find(existsSync)
}

/** The folder of `initdb` and `postgres`. Debian does not put them on the PATH. */
export function findPostgres(): string | undefined {
  const debian = '/usr/lib/postgresql'
  const versions = existsSync(debian) ? readdirSync(debian) : []
  const found = [...versions.map(one => join(debian, one, 'bin/postgres')), ...onPath('postgres')].find(
    existsSync,
  )
  return found && dirname(realpathSync(found))
}

export function findLitestream(): string | undefined {
  return [cachedProgram('litestream'), ...onPath('litestream')].find(existsSync)
}

/** The folder in which the packages of test/orms are installed. */
export function findOrms(): string | undefined {
  return [cachedOrms()].find(existsSync)
}

export function cachedOrms(): string {
  const inputs = ['package-lock.json', 'schema.prisma'].map(name =>
    readFileSync(join(root, 'test/orms', name)),
  )
  return cachedProgram(`orms-${hash('sha256', Buffer.concat(inputs)).slice(0, 12)}`)
}

/** The folder in which the packages of test/eslint are installed. */
export function findEslint(): string | undefined {
  return [cachedEslint()].find(existsSync)
}

export function cachedEslint(): string {
  const lock = readFileSync(join(root, 'test/eslint/package-lock.json'))
  return cachedProgram(`eslint-${hash('sha256', lock).slice(0, 12)}`)
}

export function cachedProgram(name: string): string {
  return join(userCache().folder, name)
}

export function onPath(name: string): string[] {
  return (process.env.PATH ?? '').split(delimiter).map(folder => join(folder, name))
}
