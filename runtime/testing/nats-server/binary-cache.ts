/**
 * The user's cache of nats-server binaries, one file per version: `nats-server-2.15.1`. A file gets its final name only
 * when it is complete. One process downloads at a time; the others wait and use the result.
 */
import { chmod, mkdir, mkdtemp, open, readdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { UnavailableError } from '../../../actors/errors.js'
import { compareVersions, type FoundServer, isRecent, serverAt } from './server-version.js'

const lockMsMax = 300_000
const pollMs = 50

export class BinaryCache {
  readonly folder: string
  readonly #lock: string

  constructor(folder: string) {
    this.folder = folder
    this.#lock = join(folder, 'nats-server.lock')
  }

  async newest(): Promise<FoundServer | undefined> {
    const names = await readdir(this.folder).catch(() => [])
    const found: FoundServer[] = []
    for (const name of names.filter(one => /^nats-server-\d[^/]*$/.test(one))) {
      const server = await serverAt(join(this.folder, name))
      if (server !== undefined && isRecent(server)) found.push(server)
    }
    return found.sort((a, b) => compareVersions(b.version, a.version))[0]
  }

  /**
   * Caches the binary that `fetch` downloads into the given folder.
   * @returns undefined if there is none, it does not run, or it is too old.
   */
  async fill(fetch: (folder: string) => Promise<string | undefined>): Promise<FoundServer | undefined> {
    await mkdir(this.folder, { recursive: true })
    await this.#take()
    try {
      const there = await this.newest()
      if (there !== undefined) return there
      const folder = await mkdtemp(join(this.folder, 'fetching-'))
      try {
        const binary = await fetch(folder)
        return binary === undefined ? undefined : await this.#place(binary)
      } finally {
        await rm(folder, { recursive: true, force: true })
      }
    } finally {
      await rm(this.#lock, { force: true })
    }
  }

  async #place(binary: string): Promise<FoundServer | undefined> {
    await chmod(binary, 0o755)
    const server = await serverAt(binary)
    if (server === undefined || !isRecent(server)) return undefined
    const path = join(this.folder, `nats-server-${server.version}`)
    await rename(binary, path)
    return { path, version: server.version }
  }

  async #take(): Promise<void> {
    const until = Date.now() + lockMsMax
    for (;;) {
      try {
        const file = await open(this.#lock, 'wx')
        await file.writeFile(String(process.pid))
        await file.close()
        return
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
      }
      if (!(await this.#isHeld())) await rm(this.#lock, { force: true })
      else if (Date.now() > until)
        throw new UnavailableError(`${this.#lock}: another process has held it for ${lockMsMax} ms`)
      else await delay(pollMs)
    }
  }

  /** Whether the lock's owner is alive. A lock that was just created has no pid yet. */
  async #isHeld(): Promise<boolean> {
    const text = await readFile(this.#lock, 'utf8').catch(() => '')
    if (text === '') return true
    try {
      process.kill(Number(text), 0)
      return true
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EPERM'
    }
  }
}
