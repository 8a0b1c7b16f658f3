/**
 * A hot reload evaluates the program again, and its new runtime takes over from one in the same process. Nothing stops the consumers
 * and workers that the old code has started, so they would go on handling events and attempts with it. They are noted here.
 */
import { realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'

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
function shared<Value>(name: string, initial: Value): Value {
  const key = Symbol.for(name)
  if (!Reflect.has(globalThis, key)) Reflect.defineProperty(globalThis, key, { value: initial })
  return Reflect.get(globalThis, key)
}

const started = shared('perdure.started', new Set<Started>())
/** By directory: the newest takeover that has not ended. */
const takeovers = shared('perdure.takeovers', new Map<string, Promise<unknown>>())

/** Returns a function to call when it has ended. */
export function noteStarted(kind: Started['kind'], at: Location, stop: Started['stop']): () => void {
  const one = { kind, location: keyOf(at), stop }
  started.add(one)
  return () => void started.delete(one)
}

/**
 * Runs `takeOver` after the takeovers that this process has begun earlier, so that the newest code is the last.
 * @param locations the data directory, and its cluster
 * @param takeOver calls `stopOldCode` once it has taken over. If it has replaced a runtime of this process, that stops what the old code has
 * started, and returns the number of consumers and workers.
 */
export async function reload<Runtime>(
  locations: readonly [Location, ...Location[]],
  takeOver: (stopOldCode: () => number) => Promise<Runtime>,
): Promise<Runtime> {
  const [directory, keys] = [keyOf(locations[0]), locations.map(keyOf)]
  const stopOldCode = () => {
    // Only now, since code that was still starting has begun consumers and workers during the takeover.
    const old = [...started].filter(({ location }) => keys.includes(location))
    if (!old.some(({ kind, location }) => kind === 'runtime' && location === directory)) return 0
    return old.reduce((sum, one) => sum + (started.delete(one) ? one.stop() : 0), 0)
  }
  const start = () => takeOver(stopOldCode)
  const own = takeovers.get(directory)?.then(start, start) ?? start()
  takeovers.set(directory, own)
  try {
    return await own
  } finally {
    if (takeovers.get(directory) === own) takeovers.delete(directory)
  }
}

/** Whether a runtime of this process that no reload has replaced is on the directory. */
export function hasRuntime(at: Location): boolean {
  return [...started].some(({ kind, location }) => kind === 'runtime' && location === keyOf(at))
}

function keyOf({ path, servers, name = 'perdure' }: Location): string {
  return typeof path === 'string' ? withoutLinks(resolve(path)) : `${name} at ${servers}`
}

/** The same before and after the directory is created. */
function withoutLinks(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(withoutLinks(dirname(path)), basename(path))
  }
}
