/**
 * Configures and runs a nats-server with JetStream on 127.0.0.1, as a child process on free ports. Neither it nor its
 * directory outlives this process.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { UnavailableError } from '#actors/errors/errors.ts'
import { ensureNatsServer } from './find-server.ts'
import { cancelReaping, reapLater } from './reaper.ts'

const portTriesMax = 5
const readyMsMax = 30_000
const pollMs = 10
const responseMsMax = 1_000
const stopMsMax = 5_000

/**
 * Resolves when the server is ready.
 * @throws UnavailableError if there is no binary, or it exits before that.
 */
export async function startNatsServer(options: ServerOptions = {}): Promise<NatsServer> {
  const server = await launchNatsServer(options)
  try {
    await server.ready()
    return server
  } catch (error) {
    await server.stop()
    throw error
  }
}

/**
 * Starts a server, and resolves once it listens. It does not wait for readiness, because the servers of a cluster only
 * become ready together.
 */
export async function launchNatsServer(options: ServerOptions): Promise<NatsServer> {
  const { path, version } = await ensureNatsServer()
  const directory = await mkdtemp(join(tmpdir(), 'perdure-nats-'))
  for (let tries = 1; ; tries++) {
    const port = options.port ?? (await freePort())
    const monitorPort = await freePort()
    const storeDir = options.storeDir ?? join(directory, 'store')
    const server = new NatsServer({ path, version, directory, storeDir, port, monitorPort }, options)
    await server.start()
    if (await server.listens()) return server
    const output = await server.logs()
    // Another process may have taken a free port before the server bound it. New ports are then tried, unless the
    // caller has chosen the port.
    const taken = output.includes('address already in use') && options.port === undefined
    if (taken && tries < portTriesMax) continue
    await server.stop()
    throw new UnavailableError(`nats-server on port ${port} exited before it was ready: ${lastLines(output)}`)
  }
}

interface ServerSetup {
  readonly path: string
  readonly version: string
  readonly directory: string
  readonly storeDir: string
  readonly port: number
  readonly monitorPort: number
}

export class NatsServer {
  readonly version: string
  readonly port: number
  readonly storeDir: string
  readonly #setup: ServerSetup
  readonly #options: ServerOptions
  #process: ChildProcess | undefined
  #exited: Promise<void> = Promise.resolve()

  constructor(setup: ServerSetup, options: ServerOptions) {
    this.#setup = setup
    this.#options = options
    this.version = setup.version
    this.port = setup.port
    this.storeDir = setup.storeDir
  }

  get url(): string {
    return `${this.#options.tls === undefined ? 'nats' : 'tls'}://127.0.0.1:${this.port}`
  }

  get monitorUrl(): string {
    return `http://127.0.0.1:${this.#setup.monitorPort}${this.#options.monitorPath ?? ''}`
  }

  /** @throws if the server is not running. */
  get pid(): number {
    const pid = this.#process?.pid
    if (pid === undefined) throw new Error(`the nats-server on port ${this.port} is not running`)
    return pid
  }

  get runs(): boolean {
    return this.#process !== undefined
  }

  /** Spawns the process. Use `ready` to wait until it serves requests. */
  async start(): Promise<void> {
    const { directory, path } = this.#setup
    const file = join(directory, 'server.conf')
    await writeFile(file, configurationOf(this.#options, this.#setup))
    const log = await open(join(directory, 'server.log'), 'a')
    const { cores } = this.#options
    const env = cores === undefined ? process.env : { GOMAXPROCS: String(cores), ...process.env }
    const child = spawn(path, ['-c', file], { stdio: ['ignore', log.fd, log.fd], detached: true, env })
    const { pid } = child
    this.#exited = new Promise(resolve => {
      const gone = () => {
        if (pid !== undefined) cancelReaping(pid)
        if (this.#process === child) this.#process = undefined
        resolve()
      }
      child.once('exit', gone).once('error', gone)
    })
    if (pid !== undefined) {
      this.#process = child
      reapLater({ pid, directory })
    }
    await log.close()
  }

  /** Waits until the server responds. Returns false if it exits or times out first. */
  async listens(): Promise<boolean> {
    // If the ports were taken, the response may come from another server.
    return await this.#until(async () => (await this.monitor('/varz'))?.port === this.port)
  }

  /** @throws UnavailableError if the server exits or does not become healthy in time. */
  async ready(): Promise<void> {
    if (await this.#until(async () => (await this.monitor('/healthz'))?.status === 'ok')) return
    throw new UnavailableError(`nats-server on port ${this.port}: ${lastLines(await this.logs())}`)
  }

  /** Fetches a monitoring endpoint such as `/jsz`. Undefined if the request fails. */
  async monitor(path: string): Promise<Readonly<Record<string, unknown>> | undefined> {
    const signal = AbortSignal.timeout(responseMsMax)
    try {
      const response = await fetch(`${this.monitorUrl}${path}`, { signal })
      return (await response.json()) as Readonly<Record<string, unknown>>
    } catch {
      return undefined
    }
  }

  /** Simulates a crash. The directory is kept for `restart`. */
  async kill(): Promise<void> {
    this.#process?.kill('SIGKILL')
    await this.#exited
  }

  /** Restarts on the same directory and ports, and waits until the server is ready. */
  async restart(): Promise<void> {
    await this.#end()
    await this.start()
    await this.ready()
  }

  /** Stops the server and removes its directory. */
  async stop(): Promise<void> {
    await this.#end()
    await rm(this.#setup.directory, { recursive: true, force: true, maxRetries: 5 })
  }

  async logs(): Promise<string> {
    return await readFile(join(this.#setup.directory, 'server.log'), 'utf8').catch(() => '')
  }

  async #end(): Promise<void> {
    const child = this.#process
    if (child === undefined) return
    // A suspended process must be resumed before it can handle SIGTERM.
    child.kill('SIGCONT')
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), stopMsMax)
    await this.#exited
    clearTimeout(timer)
  }

  async #until(holds: () => Promise<boolean>): Promise<boolean> {
    for (let left = readyMsMax; left > 0 && this.runs; left -= pollMs) {
      if (await holds()) return true
      await delay(pollMs)
    }
    return false
  }
}

function lastLines(log: string): string {
  return log.trimEnd().split('\n').slice(-3).join(' | ') || 'its log is empty'
}

export interface ServerOptions {
  /** The server's name in its cluster and its log. */
  readonly name?: string
  /** Client port on 127.0.0.1. Default: a free port. */
  readonly port?: number
  /** The path under which the monitoring pages are, such as `/nats`. */
  readonly monitorPath?: string
  /** JetStream's storage directory. Default: a temporary one, removed with the server. */
  readonly storeDir?: string
  /** Whether each append is synced to the disk before it is acknowledged. */
  readonly syncAlways?: boolean
  /** Number of cores to use. Default: all. One uses the least CPU when a few cores are shared with clients. */
  readonly cores?: number
  readonly maxPayloadBytes?: number
  /** JetStream's domain. */
  readonly domain?: string
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca?: string }
  readonly cluster?: ClusterOptions
  /** Text appended to the `jetstream` block. */
  readonly jetstream?: string
  /** Text appended to the configuration file, such as accounts, users or limits. */
  readonly config?: string
}

export interface ClusterOptions {
  readonly name: string
  readonly port: number
  /** The ports through which this server reaches the others. */
  readonly routes: readonly number[]
  /** Whether it announces its addresses to clients and other servers, as servers do by default. */
  readonly advertises?: boolean
}

/** Returns the number of cores for a server that shares its machine with its clients. */
export function halfOfTheCores(): number {
  return Math.max(1, Math.floor(availableParallelism() / 2))
}

function configurationOf(options: ServerOptions, setup: ServerSetup): string {
  const { name, syncAlways = false, maxPayloadBytes, domain, tls, cluster, jetstream, config = '' } = options
  const lines = [
    `listen: "127.0.0.1:${setup.port}"`,
    `http: "127.0.0.1:${setup.monitorPort}"`,
    ...(options.monitorPath === undefined ? [] : [`http_base_path: ${quoted(options.monitorPath)}`]),
    ...(name === undefined ? [] : [`server_name: ${quoted(name)}`]),
    ...(maxPayloadBytes === undefined ? [] : [`max_payload: ${maxPayloadBytes}`]),
    'jetstream {',
    `  store_dir: ${quoted(setup.storeDir)}`,
    ...(syncAlways ? ['  sync_interval: always'] : []),
    ...(domain === undefined ? [] : [`  domain: ${quoted(domain)}`]),
    ...(jetstream === undefined ? [] : [`  ${jetstream}`]),
    '}',
    ...(tls === undefined ? [] : tlsLines(tls)),
    ...(cluster === undefined ? [] : clusterLines(cluster)),
    config,
  ]
  return `${lines.join('\n')}\n`
}

function tlsLines({ cert, key, ca }: NonNullable<ServerOptions['tls']>): string[] {
  const verify = ca === undefined ? [] : [`  ca_file: ${quoted(ca)}`, '  verify: true']
  return ['tls {', `  cert_file: ${quoted(cert)}`, `  key_file: ${quoted(key)}`, ...verify, '}']
}

/**
 * Returns the configuration's `cluster` block. By default the server advertises no usable address, so that servers and
 * clients cannot bypass a test's proxy.
 */
function clusterLines({ name, port, routes, advertises }: ClusterOptions): string[] {
  return [
    'cluster {',
    `  name: ${quoted(name)}`,
    `  listen: "127.0.0.1:${port}"`,
    ...(advertises === true ? [] : ['  no_advertise: true', '  advertise: "127.0.0.1:1"']),
    `  routes: [${routes.map(route => quoted(`nats://127.0.0.1:${route}`)).join(', ')}]`,
    '}',
  ]
}

function quoted(text: string): string {
  return JSON.stringify(text)
}

/** `freePort` searches the `COUNT` ports that begin with this one. */
const FIRST = 15_000
const COUNT = 17_000
/**
 * Spreads the ports at which processes begin their search. It is the golden section of `COUNT`, so processes with
 * similar ids begin far apart, and do not take the port of a server that is restarting.
 */
const STRIDE = 10_507

let next = (process.pid * STRIDE) % COUNT

/**
 * Finds free local ports below the ephemeral range. Within that range, a client that keeps reconnecting to a stopped
 * server could be assigned the server's port and connect to itself.
 *
 * A free port may be taken a moment later, so callers must be ready to try another.
 * @throws if no port in the range is free.
 */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < COUNT; tries++) {
    const port = FIRST + next
    next = (next + 1) % COUNT
    if (await isFree(port)) return port
  }
  throw new Error(`no port from ${FIRST} to ${FIRST + COUNT - 1} is free`)
}

function isFree(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => server.close(() => resolve(true)))
  })
}
