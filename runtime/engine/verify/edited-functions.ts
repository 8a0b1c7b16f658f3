/** Whether the functions of a version were edited since it first ran. Another build of the same functions is no edit. */

import type { Behavior } from '../../../actors/model/definition.js'
import type { Journal } from '../../../actors/ports/journal.js'
import { isEdited } from '../../../machines/index.js'
import type { VersionHistory } from './version-history.js'

/**
 * Stores the hash and the profile of the functions if the journal lacks them. Earlier releases stored only the hash, which cannot
 * tell an edit from a build.
 */
export function wasEdited(one: Behavior, history: VersionHistory, journal: Journal): boolean {
  const { type, version, fingerprint, sources, sourceProfile } = one
  const suffix = fingerprint === history[0]!.fingerprint ? '' : ` ${fingerprint}`
  const isSameText = journal.fingerprint(type, `${version} sources${suffix}`, sources) === sources
  if (sourceProfile === undefined) return false
  const key = `${version} profile${suffix}`
  const first = journal.findFingerprint(type, key) ?? journal.fingerprint(type, key, sourceProfile())
  return !isSameText && isEdited(first, sourceProfile())
}
