/**
 * Finds error classes that a build seems to have renamed. Stored errors and `retry.nonRetryable` know a class only by
 * its name. So two classes with one name are confused, and a class whose name has changed is no longer recognized.
 *
 * The name in the source is not known here, so every result is a guess, and leads only to a warning.
 */

import { isPlainObject } from '../codec/error-fields.ts'
import { isMinified, NON_RETRYABLE_NAME, storedNamesOf } from './class-names.ts'
import type { ErrorValue } from './errors.ts'
import { listedNamesOf } from './listed-class.ts'

const KEEP_NAMES =
  "Build with class names kept (esbuild: --keep-names). That deploy renames the classes again, so first run 'perdure verify --waiting', and follow its notes"

/**
 * Removes what a bundler adds to a name even if it does not minify. A class that refers to itself becomes `_Expired`,
 * and the second of two classes with one name becomes `Declined2` or `Declined$1`.
 */
function withoutBundlerMarkers(name: string): string {
  return name.replace(/^_|(?<=[a-z])[2-9]$|\$\d+$/g, '')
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
  return `the class names of this program seem to be minified. Perdure recognizes error classes by their names, so the next build can suspend runs that have caught an error, and a name in 'nonRetryable' may not match. ${KEEP_NAMES}`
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
    const renamed = renamedClassOf(part)
    if (renamed !== undefined) notes.add(renamedNote(renamed, part as ErrorValue))
    for (const inner of Object.values(part)) if (typeof inner === 'object') parts.add(inner)
  }
  return [...notes]
}

function renamedClassOf(error: object): string | undefined {
  const stored = storedNamesOf(error) ?? []
  // A library is published with the markers of its own bundler, which the program's next build does not change.
  const ofProgram = [...listedNamesOf(error), ...(stored.includes(NON_RETRYABLE_NAME) ? stored : [])]
  const marked = ofProgram.find(name => isMinified(name) || withoutBundlerMarkers(name) !== name)
  return marked ?? stored.find(isMinified)
}

function renamedNote(renamed: string, { name, className }: ErrorValue): string {
  const test = className === undefined ? `error.name === '${name}'` : `error.className === '${className}'`
  return (
    `a run holds an error of the class '${renamed}', which a minifier or bundler seems to have renamed, so 'instanceof' may not match it in another build. ` +
    `To keep the run on its branch, let that branch first accept ${test}`
  )
}
