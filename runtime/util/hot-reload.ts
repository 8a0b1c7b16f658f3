/**
 * A hot reload evaluates the program again, and its new runtime takes over from one in the same process. Nothing stops the consumers
 * and workers that the old code has started, so they would go on handling events and attempts with it. They are noted here.
 */
import { resolve } from 'node:path'

/** A data directory, or a cluster. */
export interface Location {
  readonly path?: string | undefined
  readonly servers?: string | readonly string[] | undefined
  readonly name?: string | undefined
}

interface Started {
  readonly kind: 'runtime' | 'client' | 'worker'
  readonly location: string
  /** Stops what runs the program's code, and returns how many consumers or workers that were. */
  stop(): number
}

/** Shared with copies of Perdure that are evaluated again too. */
const REGISTRY = Symbol.for('perdure.started')
const started: Set<Started> = Reflect.get(globalThis, REGISTRY) ?? new Set()
Reflect.defineProperty(globalThis, REGISTRY, { value: started })

/** Returns a function to call when it has ended. */
export function noteStarted(kind: Started['kind'], at: Location, stop: Started['stop']): () => void {
  const one = { kind, location: keyOf(at), stop }
  started.add(one)
  return () => void started.delete(one)
}

/**
 * To be called before a runtime takes over. Returns a function to call once it has: if it has replaced a runtime of this process, that
 * stops what was started before, and returns the number of consumers and workers.
 */
export function beforeTakeover(locations: readonly Location[]): () => number {
  const keys = locations.map(keyOf)
  const earlier = [...started].filter(({ location }) => keys.includes(location))
  const isReload = earlier.some(({ kind, location }) => kind === 'runtime' && location === keys[0])
  return () => (isReload ? earlier.reduce((sum, one) => sum + (started.delete(one) ? one.stop() : 0), 0) : 0)
}

function keyOf({ path, servers, name = 'perdure' }: Location): string {
  return path === undefined ? `${name} at ${servers}` : resolve(path)
}
