/** The functions that define actors, for tests that run under both the new and the deprecated names. */
import assert from 'node:assert/strict'
import { defineActor, defineMachine, defineStore, defineWorkflow, workflow } from '#runtime/index.js'

export interface Names {
  readonly label: string
  readonly isDeprecated: boolean
  readonly defineMachine: typeof defineMachine
  readonly defineStore: typeof defineStore
  readonly defineWorkflow: typeof defineWorkflow
}

export const NEW_NAMES: Names = {
  label: 'new names',
  isDeprecated: false,
  defineMachine,
  defineStore,
  defineWorkflow,
}

export const DEPRECATED_NAMES: Names = {
  label: 'deprecated names',
  isDeprecated: true,
  defineMachine: defineActor,
  defineStore: defineActor,
  defineWorkflow: workflow,
}

export const BOTH_NAMES = [NEW_NAMES, DEPRECATED_NAMES] as const

/** An event for an ended actor is refused, or gets a receipt under the deprecated names. */
export async function assertTooLate(
  sent: Promise<{ readonly handled?: boolean | undefined }>,
  names: Names,
): Promise<void> {
  if (names.isDeprecated) assert.equal((await sent).handled, false)
  else await assert.rejects(sent, { code: 'NotHandled', message: /has ended/ })
}

/** Every fourth seed uses the deprecated names. */
export function namesOfSeed(seed: number): Names {
  return seed % 4 === 3 ? DEPRECATED_NAMES : NEW_NAMES
}

/** Calls `define` at most once for each set of names, so that a fixture and its test get the same definitions. */
export function perNames<Defined>(define: (names: Names) => Defined): (names: Names) => Defined {
  const defined = new Map<Names, Defined>()
  return names => {
    if (!defined.has(names)) defined.set(names, define(names))
    return defined.get(names)!
  }
}
