/** Checks that the registered definitions match those on which the journal's actors were started. */
import type { Behaviour } from '../../actors/definition.js'
import { SetupError } from '../../actors/errors.js'
import type { Journal } from '../../actors/journal.js'
import type { HostLogger } from '../observe/observer.js'
import type { Bindings } from './step/bindings.js'

/**
 * The check at startup. Also warns about versions whose functions were edited.
 * @throws SetupError as `editedVersions` does
 */
export function assertFingerprints(bindings: Bindings, journal: Journal, logger: HostLogger): void {
  for (const { type, version } of editedVersions(bindings, journal))
    logger.warn(
      { type, version },
      'functions of this version are not those it was first run with; actors in flight run them as they are now',
    )
}

/**
 * Actors are pinned to versions, so changing a version would change how their histories replay.
 * @returns the versions with the same structure but different functions
 * @throws SetupError `InvalidDefinition` if a structure differs
 */
export function editedVersions(bindings: Bindings, journal: Journal): readonly Behaviour[] {
  const edited: Behaviour[] = []
  for (const one of bindings.all) {
    const { type, version, fingerprint, sources } = one
    const recorded = journal.fingerprint(type, version, fingerprint)
    if (recorded !== fingerprint)
      throw new SetupError(
        'InvalidDefinition',
        `${type}@${version} has another structure than the one this journal's actors started on: ` +
          `expected fingerprint ${recorded}, found ${fingerprint}. Give the changed definition a new version ` +
          `and list the old one under 'previous', so that actors in flight finish on it` +
          (one.kind === 'workflow'
            ? ". If you have only added to 'actors', list the new names under 'addedActors'"
            : ''),
        { type, version, expected: recorded, found: fingerprint },
      )
    if (journal.fingerprint(type, `${version} sources`, sources) !== sources) edited.push(one)
  }
  return edited
}

/** In production a version must be given. @throws SetupError */
export function assertVersioned(bindings: Bindings): void {
  const nameless = bindings.all.find(one => !one.versioned)
  if (nameless === undefined) return
  throw new SetupError(
    'InvalidDefinition',
    `${nameless.type} has no version: in production defineActor needs 'version', so that actors in flight find the ` +
      'definition they began on after the next edit',
    { type: nameless.type },
  )
}
