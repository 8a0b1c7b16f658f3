/**
 * The definitions that own a data directory in this process. A runtime that takes it over with the very same objects, as after a hot
 * reload of other modules, has unchanged code for certain.
 */

import type { Definition } from '#actors/model/definition.js'
import type { Endpoint } from './embedded-runtime.js'

/** By the absolute path of the directory. */
const running = new Map<string, readonly Definition[]>()

/** Notes them until their runtime begins to stop. */
export function trackDefinitions(path: string, definitions: readonly Definition[]): Endpoint {
  running.set(path, [...definitions])
  return { retire: () => running.delete(path), close: async () => {} }
}

export function runsHere(path: string, definitions: readonly Definition[]): boolean {
  return definitions.every(definition => running.get(path)?.includes(definition) === true)
}
