/** Checks of what Perdure's own code guarantees. They stand where a wrong value would otherwise be stored or sent. */

/** @param expectation what should hold, as in "a task that is claimed has been offered". */
export function invariant(condition: boolean, expectation: string): asserts condition {
  if (!condition) throw new Error(`A bug in Perdure: expected that ${expectation}. Please report it.`)
}

/** Returns a value that must be there. */
export function required<T>(value: T | undefined | null, expectation: string): T {
  invariant(value !== undefined && value !== null, expectation)
  return value
}
