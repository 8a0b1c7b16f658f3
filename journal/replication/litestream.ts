/**
 * Litestream 0.5 as a child process. It is configured to read the journal only in `sync` and for its periodic snapshot, so that
 * replication.ts knows when the write-ahead log may be reused.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type Http from 'node:http'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { here } from '../../actors/util/here.js'
import { fileBytes } from '../files/database.js'
import { journalFiles } from '../files/directory.js'

/** Loaded by `require`, since an `import` would load undici and TLS at every start. */
const { request }: typeof Http = createRequire(here)('node:http')

export interface LitestreamOptions {
  /** A URL such as `s3://bucket/orders`, or the settings of a `replica` in Litestream's configuration. */
  readonly replica: string | Readonly<Record<string, unknown>>
  /** Top-level settings of Litestream's configuration, such as `snapshot`. Perdure sets `dbs`, `socket` and `logging`. */
  readonly config?: Readonly<Record<string, unknown>>
  /** The path of the program. Default: `litestream` on the PATH. */
  readonly program?: string
}

export interface LitestreamDeps extends LitestreamOptions {
  readonly journal: string
  /** Length of the write-ahead log from which a sync makes a WAL checkpoint. */
  readonly walPages: number
  readonly onError: (reason: string) => void
}

const COMMAND_MS_MAX = 30_000
/** The first sync copies the whole journal. */
const SYNC_MS_MAX = 30 * 60_000
const STOP_MS_MAX = 10_000
const SNAPSHOT_LEVEL = 9
/** Its input ends when this process dies. Otherwise two Litestreams would write to one replica after a restart. */
const WATCHDOG = 'read _; kill -9 "$0"; rm -rf "$1"'

const newFolder = () => mkdtempSync(join(tmpdir(), 'perdure-litestream-'))

const LOCATION_SETTINGS = ['endpoint', 'host', 'account-name', 'bucket', 'path']

/** A hash of where a replica is. Credentials and other settings may change without changing it. */
export function replicaId(replica: LitestreamOptions['replica']): string {
  const settings: Record<string, unknown> = typeof replica === 'string' ? { url: replica } : replica
  const [url = '', query] = String(settings.url ?? '').split('?')
  const parameters = new URLSearchParams(query)
  const location = [
    // The user stays, since it names the account in Azure.
    url.replace(/(\/\/[^/:]*):[^/]*@/, '$1@').replace(/\/+$/, ''),
    ...LOCATION_SETTINGS.map(name => settings[name] ?? parameters.get(name)),
  ]
  return createHash('sha256').update(JSON.stringify(location)).digest('hex')
}

export class Litestream {
  /** Whether it is reading the journal for a snapshot. */
  isSnapshotting = false
  readonly #deps: LitestreamDeps
  readonly #journal: string
  /** Holds the configuration and the socket, whose path must be short. */
  #folder = newFolder()
  #running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined
  #firstSync: Promise<unknown> | undefined
  readonly #closing = new AbortController()

  constructor(deps: LitestreamDeps) {
    this.#deps = deps
    this.#journal = resolve(deps.journal)
  }

  /** It is complete if its files cover all transactions from the first to its newest, as a restore requires. */
  async replica(): Promise<{ state: 'empty' | 'incomplete' | 'complete'; writtenAt: number }> {
    const rows = (await this.#run(['ltx', '-level', 'all'])).matchAll(
      /^\d+\s+(\w{16})\s+(\w{16})\s+\d+\s+(\S+)/gm,
    )
    const files = [...rows].map(([, first, last, created = '']) => ({
      at: Date.parse(created),
      first: Number(`0x${first}`),
      last: Number(`0x${last}`),
    }))
    const writtenAt = files.reduce((newest, { at }) => Math.max(newest, at), 0)
    let reached = 0
    for (const { first, last } of files.sort((a, b) => a.first - b.first)) {
      if (first > reached + 1) return { state: 'incomplete', writtenAt }
      reached = Math.max(reached, last)
    }
    return { state: reached === 0 ? 'empty' : 'complete', writtenAt }
  }

  /** Writes the replica's newest moment to a new file. */
  async download(file: string): Promise<void> {
    await this.#run(['restore', '-o', file], SYNC_MS_MAX)
  }

  /** Removes its local files. It needs no replica, but fails for a wrong program or configuration. */
  async reset(): Promise<void> {
    await this.#run(['reset'])
  }

  /** Its next sync copies the whole journal, provided that the write-ahead log has been emptied since it last ran. */
  async start(): Promise<void> {
    await this.reset()
    // Detached, so that Ctrl-C does not end it before the last commit.
    const child = spawn(this.#program, ['replicate', ...this.#configure()], { detached: true })
    await once(child, 'spawn')
    const watchdog = spawn('/bin/sh', ['-c', WATCHDOG, String(child.pid), this.#folder], { detached: true })
    child.once('exit', () => watchdog.kill('SIGKILL'))
    const ended = once(child, 'close')
    this.#running = { child, ended }
    await once(watchdog, 'spawn')
    const timeout = setTimeout(() => child.kill('SIGKILL'), COMMAND_MS_MAX)
    let last = ''
    await new Promise<void>((ready, reject) => {
      for (const input of [child.stdout, child.stderr])
        createInterface({ input }).on('line', line => {
          last = line
          if (line.includes('msg="initialized db"')) ready()
          this.#read(line)
        })
      ended.then(() => reject(new Error(`it ended at its start: ${last}`)), reject)
    }).finally(() => clearTimeout(timeout))
  }

  /** It opens the journal at its first sync. Returns a function that requests this sync, and blocks until the journal is open. */
  async prepareOpen(msMax: number): Promise<() => void> {
    const socket = connect(this.#socket)
    await once(socket, 'connect')
    socket.setTimeout(SYNC_MS_MAX, () => socket.destroy()).resume()
    // The next sync reports what has failed.
    const closed = once(socket, 'close').catch(() => {})
    return () => {
      // Litestream creates this folder once it has its read lock.
      const folder = dirname(journalFiles(dirname(this.#journal)).litestreamPages)
      rmSync(folder, { recursive: true, force: true })
      const body = JSON.stringify({ path: this.#journal })
      // Unlike `request`, a connected socket writes without a turn of the event loop.
      socket.write(`POST /sync HTTP/1.0\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`)
      this.#firstSync = closed
      const [cell, end] = [new Int32Array(new SharedArrayBuffer(4)), performance.now() + msMax]
      while (!existsSync(folder) && performance.now() < end) Atomics.wait(cell, 0, 0, 1)
      if (!existsSync(folder))
        this.#deps.onError(`it has not opened the journal within ${msMax} ms; commits go on`)
    }
  }

  /** Has it read the write-ahead log to its end; it uploads in the background. */
  async sync(): Promise<void> {
    await this.#firstSync
    // With `wait` or `timeout`, Litestream's read lock would end with the request.
    await this.#request('/sync', { path: this.#journal })
  }

  /** When its last upload was complete, in ms since 1970. */
  async uploadedAt(): Promise<number | undefined> {
    const { databases } = await this.#request<{ databases: { last_sync_at?: string }[] }>('/list')
    const at = databases[0]?.last_sync_at
    return at === undefined ? undefined : Date.parse(at)
  }

  /**
   * Ends it after a last upload. Its own command `stop` would keep a position in the old write-ahead log in memory.
   * @param onFailed is called if it could not read the last commits, as when it had died.
   */
  async stop(onFailed: (error: Error) => void): Promise<void> {
    if (this.#running === undefined) return
    const { child, ended } = this.#running
    const timeout = setTimeout(() => {
      this.#deps.onError(`its last upload took more than ${STOP_MS_MAX} ms, and was given up`)
      child.kill('SIGKILL')
    }, STOP_MS_MAX)
    // It makes a last sync of its own only if it has made one before.
    await this.sync().catch((error: Error) => child.killed || onFailed(error))
    child.kill('SIGTERM')
    await ended
    clearTimeout(timeout)
    this.#running = undefined
    this.isSnapshotting = false
    // Its local files are copies of pages, which an erasure must not leave behind.
    await this.reset().catch((error: Error) => this.#deps.onError(error.message))
  }

  /** Ends it without touching the directory or the replica, which may belong to another runtime by now. */
  async kill(): Promise<void> {
    this.#running?.child.kill('SIGKILL')
    await this.#running?.ended
    this.#running = undefined
  }

  close(): void {
    this.#closing.abort()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  get #socket(): string {
    return join(this.#folder, 'socket')
  }

  get #program(): string {
    return this.#deps.program ?? 'litestream'
  }

  #read(line: string): void {
    const isFailure = line.includes('msg="compaction failed"') && line.includes(`level=${SNAPSHOT_LEVEL}`)
    if (line.includes('msg=snapshot ')) this.isSnapshotting = true
    if (line.includes('msg="snapshot complete"') || isFailure) this.isSnapshotting = false
    if (/level=(WARN|ERROR)|^panic/.test(line)) this.#deps.onError(line)
  }

  /** Returns the flags for the configuration, which is written again if the system has cleaned its temporary directory. */
  #configure(): string[] {
    if (!existsSync(this.#folder)) this.#folder = newFolder()
    const file = join(this.#folder, 'config.yml')
    // JSON is valid YAML.
    if (fileBytes(file) === 0) writeFileSync(file, JSON.stringify(this.#settings()))
    // A `$` in a path or a password is no variable.
    return ['-no-expand-env', '-config', file]
  }

  #settings(): object {
    const { replica, config, walPages } = this.#deps
    const db = {
      path: this.#journal,
      replica: typeof replica === 'string' ? { url: replica } : replica,
      'monitor-interval': '0s',
      'checkpoint-interval': '0s',
      'min-checkpoint-page-count': walPages,
      'truncate-page-n': 2 ** 31 - 1,
      'busy-timeout': '5s',
    }
    const own = { dbs: [db], socket: { enabled: true, path: this.#socket }, logging: { level: 'debug' } }
    return { 'sync-interval': '100ms', ...config, ...own }
  }

  async #run(words: readonly string[], timeout = COMMAND_MS_MAX): Promise<string> {
    const { signal } = this.#closing
    signal.throwIfAborted()
    const args = [...words, ...this.#configure(), this.#journal]
    const options = { timeout, signal, maxBuffer: 64 * 1024 * 1024 }
    try {
      return (await promisify(execFile)(this.#program, args, options)).stdout
    } catch (error) {
      const { code, message, stdout = '', stderr = '' } = error as Record<string, string>
      if (code === 'ENOENT')
        throw new Error(`${this.#program} was not found: install version 0.5.10 or later`)
      throw new Error((stdout + stderr).trim() || message)
    }
  }

  #request<Reply>(path: string, body?: object): Promise<Reply> {
    const method = body === undefined ? 'GET' : 'POST'
    return new Promise((respond, reject) => {
      const options = { socketPath: this.#socket, path, method, agent: false, timeout: SYNC_MS_MAX }
      const sent = request(options, response => {
        json(response).then(reply => {
          if (response.statusCode === 200) respond(reply as Reply)
          else reject(new Error(Object(reply).error))
        }, reject)
      })
      sent.on('timeout', () => sent.destroy(new Error(`no response within ${SYNC_MS_MAX} ms`)))
      sent.on('error', error => reject(new Error(`it does not respond: ${error.message}`)))
      sent.end(JSON.stringify(body))
    })
  }
}
