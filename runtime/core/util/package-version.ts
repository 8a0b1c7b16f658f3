/** Reads this package's version from its package.json. */
import { existsSync, readFileSync } from 'node:fs'

/** Searches upwards, because this module lies at another depth in the bundle. */
export function packageVersion(): string {
  for (let directory = new URL('.', import.meta.url); ; directory = new URL('..', directory)) {
    const file = new URL('package.json', directory)
    const { name, version } = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
    if (name === 'perdure') return String(version)
    if (directory.pathname === '/') return 'unknown'
  }
}
