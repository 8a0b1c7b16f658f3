/**
 * Finds error classes that a build seems to have renamed. Stored errors and `retry.nonRetryable` know a class only by
 * its name. So two classes with one name are confused, and a class whose name has changed is no longer recognized.
 *
 * The name in the source is not known here, so every result is a guess, and leads only to a warning.
 */

import { isPlainObject } from '../codec/error-fields.ts'
import type { ErrorValue } from './errors.ts'
import { listedNamesOf } from './listed-class.ts'
import { KEEP_NAMES, withoutBundlerMarkers } from './missed-class.ts'

const WRONG_BRANCH =
  "Perdure recognizes error classes by their names, so 'instanceof' in catch and onError can match the wrong class, or fail after the next build"

/** A minifier chooses up to three characters. People choose three only for a word or an acronym: `Bad`, `EOF`. */
function isMinified(name: string): boolean {
  return /^[\w$]{1,3}$/.test(name) && !/^[A-Z]([a-z]{2}|[A-Z]{2})$/.test(name)
}

/** If Perdure is bundled with the program, the build treats this class as it treats those of the program. */
function nameOfProbe(): string {
  class ProbeError {}
  return ProbeError.name
}

/**
 * Returns the warning for a program that is about to start. Subclasses of `NonRetryableError` are not registered
 * anywhere, so only the listed classes and the probe can show a minifier.
 */
export function minifiedProgram(listed: readonly { readonly name: string }[]): string | undefined {
  const seemsMinified = !nameOfProbe().includes('ProbeError') || listed.some(({ name }) => isMinified(name))
  if (!seemsMinified) return undefined
  return `the class names of this program seem to be minified. ${WRONG_BRANCH}, and a name in 'nonRetryable' may not match. ${KEEP_NAMES}`
}

/** Returns the warning for an error that is about to be stored with the minified name of a class. */
export function minifiedClass(stored: ErrorValue): string | undefined {
  const name = listedNamesOf(stored).find(isMinified)
  return name && `the name of the error class '${name}' seems to be minified. ${WRONG_BRANCH}. ${KEEP_NAMES}`
}

/**
 * Returns the warning for an error that no entry of `nonRetryable` has matched, if a build may be the reason.
 * @param names the entries that were given as strings
 */
export function unmatchedName(error: ErrorValue | undefined, names: readonly string[]): string | undefined {
  if (error === undefined || names.length === 0) return undefined
  const { name, cause } = error
  if (!isMinified(name) && !names.includes(withoutBundlerMarkers(name))) return unmatchedName(cause, names)
  const quoted = names.map(listed => `'${listed}'`).join(', ')
  return `the error class '${name}' seems to be minified or renamed by a bundler, so it cannot match ${quoted} in 'nonRetryable', and its errors are retried. ${KEEP_NAMES}`
}

/** Returns a note for each class that seems to be renamed, among the stored errors at any depth of a value. */
export function renamedClassesIn(value: unknown): string[] {
  const notes = new Set<string>()
  const parts = new Set([value])
  // The loop also visits the parts that it adds.
  for (const part of parts) {
    if (!(part instanceof Error || Array.isArray(part) || isPlainObject(part))) continue
    const renamed = listedNamesOf(part).find(name => isMinified(name) || withoutBundlerMarkers(name) !== name)
    if (renamed !== undefined) notes.add(renamedNote(renamed, part as ErrorValue))
    for (const inner of Object.values(part)) if (typeof inner === 'object') parts.add(inner)
  }
  return [...notes]
}

function renamedNote(renamed: string, { name, className }: ErrorValue): string {
  const test = className === undefined ? `error.name === '${name}'` : `error.className === '${className}'`
  return (
    `a run holds an error of the class '${renamed}', which a minifier or bundler seems to have renamed, so 'instanceof' may not match it in another build. ` +
    `To keep the run on its branch, let that branch also accept ${test}`
  )
}
