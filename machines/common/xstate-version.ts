/**
 * Refuses, when it is loaded, a release of XState outside of the peer dependency's range, about which package managers only warn. The
 * bundle loads this module before it reads any export of XState (scripts/bundle.mjs).
 */
import { createRequire } from 'node:module'
import { SetupError } from '#actors/errors/errors.ts'
import { here } from '#actors/util/here.ts'

/** The oldest supported version. The peer dependency in package.json is the range `^` followed by this version. */
const OLDEST = '5.28.0'
/** The version of `xstate-newest` in package.json. */
export const NEWEST_TESTED = '5.33.5'

export const xstateVersion = installedVersion()
export const isTestedXState = xstateVersion !== undefined && !isBefore(NEWEST_TESTED, xstateVersion)

if (xstateVersion !== undefined && (!xstateVersion.startsWith('5.') || isBefore(xstateVersion, OLDEST)))
  throw new SetupError(
    'Unsupported',
    `XState ${xstateVersion} is installed, but Perdure needs ${OLDEST} or a later 5.x: run npm install xstate@^${OLDEST}`,
    { xstate: xstateVersion },
  )

/** Undefined within a bundle that contains XState. */
function installedVersion(): string | undefined {
  try {
    return createRequire(here)('xstate/package.json').version
  } catch {
    return undefined
  }
}

function isBefore(version: string, other: string): boolean {
  const padded = (text: string): string => text.replace(/\d+/g, digits => digits.padStart(6, '0'))
  return padded(version) < padded(other)
}
