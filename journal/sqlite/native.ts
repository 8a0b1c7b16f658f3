/**
 * Opens databases with better-sqlite3, whose native module is loaded on first use. An unusable installation is reported
 * as a `SetupError` before it can crash the process.
 */
import { createRequire } from 'node:module'
import Database from 'better-sqlite3'
import { SetupError } from '../../actors/errors.js'
import { here } from '../../actors/here.js'

/** On older Node versions, better-sqlite3 13 and later crashes the process when a database is opened. */
const NODE_MIN_OF_13 = 22

/** @throws SetupError `NativeModuleMissing` */
export function openDatabase(file: string, options: Database.Options): Database.Database {
  const { node } = process.versions
  if (majorOf(node) < NODE_MIN_OF_13) assertFits(node, installedVersion())
  try {
    const db = new Database(file, options)
    // On macOS a plain fsync leaves the data in the drive's cache, where a power failure loses it. Other systems ignore these.
    return db.exec('PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON')
  } catch (error) {
    if (
      !/locate the bindings|better_sqlite3\.node|__dirname|ERR_DLOPEN_FAILED|NODE_MODULE_VERSION/.test(
        String(error),
      )
    )
      throw error
    throw missing(
      "better-sqlite3's native module is missing, or of another Node: let its install script run (npm rebuild " +
        'better-sqlite3; pnpm approve-builds), and start again. A program that is bundled has to leave the package out ' +
        '(esbuild: --external:better-sqlite3)',
      error,
    )
  }
}

/** @param installed version of better-sqlite3; undefined if unknown. */
export function assertFits(node: string, installed: string | undefined): void {
  if (installed === undefined || majorOf(installed) < 13 || majorOf(node) >= NODE_MIN_OF_13) return
  throw missing(
    `better-sqlite3 ${installed} does not run on Node ${node}: use Node ${NODE_MIN_OF_13} or later, or install version 12 ` +
      "of it (npm install better-sqlite3@12; with pnpm 'overrides: { better-sqlite3: ^12.11.1 }' in pnpm-workspace.yaml)",
  )
}

function installedVersion(): string | undefined {
  try {
    return createRequire(here)('better-sqlite3/package.json').version
  } catch {
    return undefined
  }
}

function majorOf(version: string): number {
  return Number.parseInt(version, 10)
}

function missing(message: string, cause?: unknown): SetupError {
  return new SetupError('NativeModuleMissing', message, {}, cause)
}
