/**
 * Warns when a stored error does not match its class only because a bundler has renamed that class. The match itself
 * must not change, since recorded runs have taken their branches by it.
 */

import { type WarningLogger, warnOnce } from '../options/option-names.ts'
import { sharedByCopies } from '../util/other-copies.ts'

export const KEEP_NAMES =
  "Build with class names kept (esbuild: --keep-names). That deploy renames the classes again, so first run 'perdure verify --waiting', and follow its notes"

/**
 * Removes what a bundler adds to a name even if it does not minify. A class that refers to itself becomes `_Expired`,
 * and the second of two classes with one name becomes `Declined2` or `Declined$1`.
 */
export function withoutBundlerMarkers(name: string): string {
  return name.replace(/^_|(?<=[a-z])[2-9]$|\$\d+$/g, '')
}

/**
 * `instanceof` does not know its runtime. But all runtimes of a process have the same build, so any of their logs will
 * do.
 */
function warnings(): { logger?: WarningLogger } {
  return sharedByCopies('missedClassWarnings', {})
}

export function logMissedClassesTo(logger: WarningLogger): void {
  warnings().logger = logger
}

/** Call this when a class has not matched the names with which an error was stored. */
export function warnIfRenamed(className: string, storedNames: readonly unknown[]): void {
  const stored = storedNames.find(name => typeof name === 'string' && differByMarkers(name, className))
  if (stored === undefined) return
  const message = `an error of the class '${stored}' does not match the class '${className}'. If a bundler has renamed that class, 'instanceof' is false and the actor takes another branch. ${KEEP_NAMES}`
  // The logger is called after the step, in which the clock shows the time of a recorded entry.
  void Promise.resolve()
    .then(() => warnOnce(message, message, { class: className, stored }, warnings().logger))
    .catch(() => {})
}

/** One of the names must be the plain one, since `Tier2` and `Tier3` are more likely two classes. */
function differByMarkers(one: string, other: string): boolean {
  return one !== other && (withoutBundlerMarkers(one) === other || withoutBundlerMarkers(other) === one)
}
