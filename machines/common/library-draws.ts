/**
 * Finds the packages that draw random values in steps. One may keep a seed, a counter or a small pool, or draw only now and then, as a
 * tracer does. Neither can be seen or undone, so the runtime names the package in a warning.
 */
import { callSites } from './call-sites.js'

/** A stack costs microseconds. So only the first draws after a start are looked at, and a sample of the later ones. */
const FIRST_DRAWS = 10_000
const SAMPLE_EVERY = 101
const FRAMES = 4

const PACKAGE = /.*\/node_modules\/((?:@[^/]+\/)?[^/.][^/]*)\//
/** These keep nothing between calls, or have a warning of their own (random-pools.ts). */
const KNOWN = /\/node_modules\/(?:perdure\/|xstate\/|@xstate\/|nanoid\/)/
const UUID_V4 = /\/node_modules\/uuid\/.*\/v4\.js$/

let draws = 0

export function watchFirstDraws(): void {
  draws = 0
}

/** The name of the package that has called `callee`. Undefined for the application's own code, and within its bundle. */
export function drawingPackage(callee: (...parameters: never[]) => unknown): string | undefined {
  if (++draws > FIRST_DRAWS && draws % SAMPLE_EVERY !== 0) return undefined
  const files = callSites(callee, FRAMES)
    .map(site => site.getFileName()?.replaceAll('\\', '/') ?? '')
    .filter(file => file !== '' && !file.startsWith('node:'))
  const [caller = ''] = files
  return KNOWN.test(caller) || files.some(file => UUID_V4.test(file)) ? undefined : PACKAGE.exec(caller)?.[1]
}
