/** The functions that define actors, for tests that run under both the new and the deprecated names. */
import { defineActor, defineMachine, defineStore, defineWorkflow, workflow } from '../../runtime/index.js'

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

/** Every fourth seed uses the deprecated names. */
export function namesOfSeed(seed: number): Names {
  return seed % 4 === 3 ? DEPRECATED_NAMES : NEW_NAMES
}
