/**
 * Stops the consumers and workers of old code after a hot reload. A reload evaluates the program again, and its new
 * runtime takes over from one in the same process. The consumers and workers that the old code has started would go on
 * handling events and attempts with that code. So each is noted here, with the data directory or cluster that it uses.
 */
import { realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { sharedByCopies } from '#actors/util/other-copies.ts'

/** A data directory, or a cluster. */
export interface Location {
  readonly path?: string | undefined
  readonly servers?: string | readonly string[] | undefined
  readonly name?: string | undefined
  /** For a worker with a URL, which says nothing of what is behind it: the id that its requests carry. */
  readonly workerId?: string | undefined
}

interface Started {
  readonly kind: 'runtime' | 'client' | 'worker'
  /** The names of its location (`keysOf`). A worker with a URL has none until a handler gets its first request. */
  keys: readonly string[]
  readonly workerId: string | undefined
  /** Where reloads have happened while a worker's location was not known. */
  readonly missed: Set<string>
  /** Stops what runs the program's code, and returns how many consumers or workers that were. */
  stop(): number
}

/** Shared with copies of Perdure that are evaluated again too. */
const started = sharedByCopies('started', new Set<Started>())
/** By directory: the newest takeover that has not ended. */
const takeovers = sharedByCopies('takeovers', new Map<string, Promise<unknown>>())

export const RELOAD_WARNING =
  'a hot reload has stopped the consumers and workers of the old code: start them again after createRuntime'

/** Notes a runtime, client or worker that a reload may have to stop. Returns a function to call when it has ended. */
export function noteStarted(kind: Started['kind'], at: Location, stop: Started['stop']): () => void {
  const instance = { kind, keys: keysOf(at), workerId: at.workerId, missed: new Set<string>(), stop }
  started.add(instance)
  return () => void started.delete(instance)
}

/** To be called when a handler for `at` gets a request of a worker. Returns true if it has stopped that worker, as one of old code. */
export function noteWorkerRequest(workerId: string, at: Location): boolean {
  const worker = [...started].find(instance => instance.workerId === workerId && instance.keys.length === 0)
  if (worker === undefined) return false
  worker.keys = keysOf(at)
  return worker.keys.some(key => worker.missed.has(key)) && stopOne(worker) > 0
}

/** Stops what an instance runs. A client stays noted, since the program may keep it and start consumers on it again. */
function stopOne(instance: Started): number {
  if (instance.kind !== 'client') started.delete(instance)
  return instance.stop()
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
  const [directory, keys] = [keysOf(locations[0]).join(), locations.flatMap(keysOf)]
  const stopOldCode = () => {
    if (!hasRuntime(locations[0])) return 0
    for (const instance of started)
      if (instance.keys.length === 0) for (const key of keys) instance.missed.add(key)
    // Only now, since code that was still starting has begun consumers and workers during the takeover.
    const old = [...started].filter(instance => instance.keys.some(key => keys.includes(key)))
    return old.reduce((sum, instance) => sum + stopOne(instance), 0)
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
  return [...started].some(({ kind, keys }) => kind === 'runtime' && keys[0] === keysOf(at)[0])
}

/**
 * Returns the names under which a location is recognized. A cluster has one for each server, so two lists of servers
 * mean the same cluster if they share a server.
 */
function keysOf({ path, servers = [], name = 'perdure' }: Location): string[] {
  if (typeof path === 'string') return [withoutLinks(resolve(path))]
  return (String(servers).match(/[^,\s]+/g) ?? []).map(server => {
    // Drop the scheme, the credentials and the default port of NATS: `nats://ann@127.0.0.1:4222` becomes `localhost`.
    const host = server.toLowerCase().replace(/^(\w+:\/\/)?(.*@)?|(:4222)?\/?$/g, '')
    return `${name} at ${host.replace(/^(127\.0\.0\.1|\[::1\])(?=:|$)/, 'localhost')}`
  })
}

/** Resolves the symbolic links in a path. The result is the same before and after the directory is created. */
function withoutLinks(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(withoutLinks(dirname(path)), basename(path))
  }
}
