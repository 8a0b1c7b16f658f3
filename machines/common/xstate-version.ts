/**
 * Refuses, when it is loaded, a release of XState that Perdure was not made for. Perdure relies on XState's internals, and package
 * managers only warn about a peer dependency. The bundle loads this module before it reads any export of XState (bundle.mjs).
 */
import { createRequire } from 'node:module'
import { SetupError } from '../../actors/errors/errors.js'
import { here } from '../../actors/util/here.js'

/** The range of the peer dependency is `~` and this. */
const OLDEST = '5.33.3'

const found = installedVersion()
if (found !== undefined && !isSupported(found))
  throw new SetupError(
    'Unsupported',
    `XState ${found} is installed, but Perdure needs ${OLDEST} or a later ${minorOf(OLDEST)}x: run npm install xstate@~${OLDEST}`,
    { xstate: found },
  )

/** Undefined within a bundle that contains XState. */
function installedVersion(): string | undefined {
  try {
    return createRequire(here)('xstate/package.json').version
  } catch {
    return undefined
  }
}

function isSupported(version: string): boolean {
  const minor = minorOf(OLDEST)
  return (
    version.startsWith(minor) && Number(version.slice(minor.length)) >= Number(OLDEST.slice(minor.length))
  )
}

function minorOf(version: string): string {
  return version.slice(0, version.lastIndexOf('.') + 1)
}
