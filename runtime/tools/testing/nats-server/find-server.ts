/**
 * Finds a nats-server, or downloads one into the user's cache. Tries `$PERDURE_NATS_SERVER`, `PATH`, the cache, and then
 * the official release. Installs nothing and writes only to the cache.
 */

import { chmod, mkdir, mkdtempDisposable, readdir, rename } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'
import { UnavailableError } from '#actors/errors/errors.ts'
import { fetchRelease, releasesUrl } from './download.ts'
import { run } from './programs.ts'

export interface FindOptions {
  readonly env?: NodeJS.ProcessEnv
  /** Base URL of the releases. */
  readonly releases?: string
}

/**
 * Returns a supported server, and downloads one if necessary.
 * @throws UnavailableError that names what was tried.
 */
export async function ensureNatsServer(options: FindOptions = {}): Promise<FoundServer> {
  const env = options.env ?? process.env
  const tried: string[] = []
  const installed = await findInstalledServer(env, tried)
  if (installed !== undefined) return installed
  const fetched = await userCache(env).fill(folder =>
    fetchRelease(folder, options.releases ?? releasesUrl).catch(error => {
      tried.push(`the official release: ${reason(error)}`)
      return undefined
    }),
  )
  if (fetched !== undefined) return fetched
  throw new UnavailableError(
    `no nats-server ${OLDEST} or newer was found; set PERDURE_NATS_SERVER to the path of one. Tried:\n${tried.map(line => `  ${line}`).join('\n')}`,
  )
}

/**
 * Looks for a supported server on this machine. Downloads nothing. Adds a line to `tried` for each place that has no
 * server.
 */
export async function findInstalledServer(
  env: NodeJS.ProcessEnv = process.env,
  tried: string[] = [],
): Promise<FoundServer | undefined> {
  if (env.PERDURE_NATS_SERVER) return await serverGiven(env.PERDURE_NATS_SERVER)
  const cache = userCache(env)
  const found = (await serverOnPath(env.PATH ?? '', tried)) ?? (await cache.newest())
  if (found === undefined) tried.push(`${cache.folder}: no cached binary`)
  return found
}

export function userCache(env: NodeJS.ProcessEnv = process.env): BinaryCache {
  return new BinaryCache(join(env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'perdure'))
}

async function serverGiven(path: string): Promise<FoundServer> {
  const found = await serverAt(path)
  if (found !== undefined && isSupported(found)) return found
  const what = found === undefined ? 'no working nats-server' : `version ${found.version}`
  throw new UnavailableError(
    `PERDURE_NATS_SERVER=${path}: expected a nats-server ${OLDEST} or newer, found ${what}`,
  )
}

async function serverOnPath(path: string, tried: string[]): Promise<FoundServer | undefined> {
  for (const folder of path.split(delimiter).filter(entry => entry !== '')) {
    const found = await serverAt(join(folder, 'nats-server'))
    if (found === undefined) continue
    if (isSupported(found)) return found
    tried.push(`${found.path}: version ${found.version} is too old`)
  }
  tried.push('nats-server on PATH: no supported version found')
  return undefined
}

function reason(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause instanceof Error ? ` (${error.cause.message})` : ''
  return `${error.message.split('\n', 1).join()}${cause}`
}

/**
 * The user's cache of nats-server binaries, one file per version: `nats-server-2.15.1`. A file gets its final name only
 * when it is complete, so several processes may download it at the same time.
 */
export class BinaryCache {
  readonly folder: string

  constructor(folder: string) {
    this.folder = folder
  }

  async newest(): Promise<FoundServer | undefined> {
    const names = await readdir(this.folder).catch(() => [])
    const found: FoundServer[] = []
    for (const name of names.filter(name => /^nats-server-\d[^/]*$/.test(name))) {
      const server = await serverAt(join(this.folder, name))
      if (server !== undefined && isSupported(server)) found.push(server)
    }
    return found.sort((a, b) => compareVersions(b.version, a.version))[0]
  }

  /**
   * Caches the binary that `fetch` downloads into the given folder.
   * @returns undefined if there is none, it does not run, or it is too old.
   */
  async fill(fetch: (folder: string) => Promise<string | undefined>): Promise<FoundServer | undefined> {
    await mkdir(this.folder, { recursive: true })
    await using download = await mkdtempDisposable(join(this.folder, 'fetching-'))
    const binary = await fetch(download.path)
    return binary === undefined ? undefined : await this.#install(binary)
  }

  async #install(binary: string): Promise<FoundServer | undefined> {
    await chmod(binary, 0o755)
    const server = await serverAt(binary)
    if (server === undefined || !isSupported(server)) return undefined
    const path = join(this.folder, `nats-server-${server.version}`)
    await rename(binary, path)
    return { path, version: server.version }
  }
}

/** The first version whose atomic publishes work. */
const OLDEST = '2.12.1'

export interface FoundServer {
  readonly path: string
  /** For example `2.15.1`. */
  readonly version: string
}

/** Returns the server at a path with its version, or undefined if the program is missing or is not a nats-server. */
async function serverAt(path: string): Promise<FoundServer | undefined> {
  const output = await run(path, ['--version']).catch(() => '')
  const version = /nats-server: v?(\d+\.\d+\.\d+\S*)/.exec(output)?.[1]
  return version === undefined ? undefined : { path, version }
}

function isSupported({ version }: FoundServer): boolean {
  return compareVersions(version, OLDEST) >= 0
}

/** Compares numerically and ignores suffixes such as `-RC.1`. */
function compareVersions(a: string, b: string): number {
  return a.replace(/-.*/, '').localeCompare(b.replace(/-.*/, ''), 'en', { numeric: true })
}
