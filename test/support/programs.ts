/** Finds the programs that test/install-programs.mjs installs. */
import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { homedir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'

export function findChromium(): string | undefined {
  // Loaded only here: it would add its time and memory to every bench.
  const { chromium }: typeof import('playwright-core') = createRequire(import.meta.url)('playwright-core')
  return process.env.CHROMIUM ?? [...onPath('chromium'), chromium.executablePath()].find(existsSync)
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

export function cachedProgram(name: string): string {
  return join(homedir(), '.cache', 'perdure', name)
}

export function onPath(name: string): string[] {
  return (process.env.PATH ?? '').split(delimiter).map(folder => join(folder, name))
}
