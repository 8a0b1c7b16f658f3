/** Starts journal threads, whether the package is installed, bundled or run under Yarn PnP. */
import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { SetupError } from '../../actors/errors.js'
import { here } from '../../actors/here.js'
import { program } from './program.js'

/** A thread's `workerData`. */
export interface ThreadData {
  /** `write` writes journals, `image` packs and unpacks images, `copy` copies a journal. */
  readonly job: 'write' | 'image' | 'copy'
  readonly task?: unknown
}

/** @throws SetupError `NativeModuleMissing` when the thread could not load SQLite. */
export function startThread(data: ThreadData): Worker {
  const isText = typeof program === 'string'
  return new Worker(isText ? prelude() + program : program, {
    eval: isText,
    workerData: data,
    // Do not inherit flags: `--input-type` may not suit this program, and NODE_OPTIONS preloads should run only once.
    execArgv: [],
    env: {},
  })
}

/**
 * Evaluated source has no path to resolve packages from, so it gets this module's. Resolution is checked here, because
 * a caller that blocks on the first reply would not notice the thread failing at startup.
 */
function prelude(): string {
  const { resolve } = createRequire(here)
  const place = `__filename=${JSON.stringify(here)};require=require('node:module').createRequire(__filename);`
  try {
    resolve('better-sqlite3')
  } catch (error) {
    throw new SetupError(
      'NativeModuleMissing',
      `${here} finds no better-sqlite3: a program that is bundled has to leave the package out (esbuild: ` +
        '--external:better-sqlite3), and needs it installed beside the bundle',
      { from: here },
      error,
    )
  }
  return process.versions.pnp === undefined
    ? place
    : `require(${JSON.stringify(resolve('pnpapi'))}).setup();${place}`
}
