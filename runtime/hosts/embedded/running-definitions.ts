/**
 * Remembers which definitions run on each data directory in this process. If a runtime takes a directory over with the
 * very same objects, as after a hot reload of other modules, their code is certainly unchanged.
 */

import type { Definition } from '#actors/model/definition.ts'
import type { Endpoint } from './embedded-runtime.ts'

/** By the absolute path of the directory. */
const running = new Map<string, readonly Definition[]>()

/** Remembers a runtime's definitions until that runtime begins to stop. */
export function trackDefinitions(path: string, definitions: readonly Definition[]): Endpoint {
  running.set(path, [...definitions])
  return { retire: () => running.delete(path), close: async () => {} }
}

export function runsHere(path: string, definitions: readonly Definition[]): boolean {
  return definitions.every(definition => running.get(path)?.includes(definition) === true)
}
