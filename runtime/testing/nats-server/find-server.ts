/**
 * Finds a nats-server, or downloads one into the user's cache. Tries `$PERDURE_NATS_SERVER`, `PATH`, the cache, the
 * official release, then the newest Debian build through apt. Installs nothing and writes only to the cache.
 */
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'
import { UnavailableError } from '../../../actors/errors.js'
import { BinaryCache } from './binary-cache.js'
import { fetchDebianBuild } from './debian-build.js'
import { fetchRelease, releasesUrl } from './release.js'
import { type FoundServer, isRecent, oldestVersion, serverAt } from './server-version.js'

export interface FindOptions {
  readonly env?: NodeJS.ProcessEnv
  /** Base URL of the releases. */
  readonly releases?: string
  /** Called before a download, which may take a while. */
  onFetch?(what: string): void
}

/** @throws UnavailableError that names what was tried. */
export async function findNatsServer(options: FindOptions = {}): Promise<FoundServer> {
  const env = options.env ?? process.env
  const tried: string[] = []
  const given = env.PERDURE_NATS_SERVER
  if (given !== undefined && given !== '') return await serverGiven(given)

  const installed = await serverOnPath(env.PATH ?? '', tried)
  if (installed !== undefined) return installed

  const cache = new BinaryCache(join(env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'perdure'))
  const cached = await cache.newest()
  if (cached !== undefined) return cached
  tried.push(`${cache.folder}: nothing there`)
  const fetched = await cache.fill(folder => fetchServer(folder, tried, options))
  if (fetched !== undefined) return fetched
  throw new UnavailableError(
    `no nats-server ${oldestVersion} or newer was found; set PERDURE_NATS_SERVER to one. Tried:\n${tried.map(line => `  ${line}`).join('\n')}`,
  )
}

async function serverGiven(path: string): Promise<FoundServer> {
  const found = await serverAt(path)
  if (found !== undefined && isRecent(found)) return found
  const what = found === undefined ? 'no nats-server that runs' : `version ${found.version}`
  throw new UnavailableError(
    `PERDURE_NATS_SERVER=${path}: expected a nats-server ${oldestVersion} or newer, found ${what}`,
  )
}

async function serverOnPath(path: string, tried: string[]): Promise<FoundServer | undefined> {
  for (const folder of path.split(delimiter).filter(one => one !== '')) {
    const found = await serverAt(join(folder, 'nats-server'))
    if (found === undefined) continue
    if (isRecent(found)) return found
    tried.push(`${found.path}: version ${found.version} is too old`)
  }
  tried.push('nats-server on PATH: none that is recent')
  return undefined
}

/** @returns the binary in `folder`, or undefined if all sources failed. */
async function fetchServer(
  folder: string,
  tried: string[],
  options: FindOptions,
): Promise<string | undefined> {
  const sources = [
    { what: 'the official release', fetch: () => fetchRelease(folder, options.releases ?? releasesUrl) },
    { what: 'the newest Debian build, by apt', fetch: () => fetchDebianBuild(folder) },
  ]
  for (const { what, fetch } of sources) {
    options.onFetch?.(what)
    try {
      return await fetch()
    } catch (error) {
      tried.push(`${what}: ${reason(error)}`)
    }
  }
  return undefined
}

function reason(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause instanceof Error ? ` (${error.cause.message})` : ''
  return `${error.message.split('\n', 1).join()}${cause}`
}
