/** Where a plan runs: on the test runtime, on a data directory, or on a cluster. Only the first has virtual time. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay, setImmediate as turn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect as connectNats } from '@nats-io/transport-node'
import {
  type Client,
  connect,
  createRuntime,
  type Runtime,
  type RuntimeOptions,
  SetupError,
} from '#runtime/index.ts'
import {
  createTestRuntime,
  type NatsServer,
  startNatsServer,
  type TestRuntime,
} from '#runtime/tools/testing/index.ts'
import { crashFor } from '#test/support/engine-fixture.ts'
import { between, type Link } from '#test/support/faults/link.ts'
import { stopwatch, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { authorize } from './actors/auction.ts'
import { type Definitions, definitions } from './actors/definitions.ts'
import { type Code, RECORD_BYTES_MAX as recordBytesMax, type Settings } from './actors/parts.ts'
import { type Database, secondOutbox } from './database.ts'
import type { Outside } from './outside.ts'
import { type Stream, sourceOf } from './stream.ts'

export type HostKind = 'virtual' | 'directory' | 'cluster'

export interface Setup extends Pick<Settings, 'hasOneSlot' | 'isSlotShared' | 'hasRetention'> {
  readonly host: HostKind
  readonly limits: NonNullable<RuntimeOptions['limits']>
}

const logger = { warn() {}, error() {} }
const COMMAND_LINE = fileURLToPath(new URL('../../runtime/tools/cli/main.ts', import.meta.url))
/** It starts in half the time, but would load a second copy of Perdure for the ledger's actors. */
const BUNDLED_COMMAND_LINE = fileURLToPath(new URL('../../dist/bundle/main.js', import.meta.url))
const VERIFIED = fileURLToPath(new URL('./actors/verified.ts', import.meta.url))
/** The real clock never reaches a deadline. */
const REAL_TIMES = { sleepMs: 2, attemptMs: '30d' } as const
/** The runtime counts as quiet once it has committed nothing for that many pauses. No verdict depends on this. */
const QUIET_PAUSES = 4

function perdure(...words: string[]) {
  return promisify(execFile)(process.execPath, [BUNDLED_COMMAND_LINE, ...words])
}

export abstract class Host {
  client!: Client
  definitions!: Definitions
  database: Database | undefined
  stream: Stream | undefined
  code: Code = { version: 1, changes: {} }
  readonly setup: Setup
  protected readonly outside: Outside
  #scratch: string | undefined
  #paths = 0
  #secondStore: Runtime | undefined

  constructor(setup: Setup, outside: Outside) {
    this.setup = setup
    this.outside = outside
  }

  get kind(): HostKind {
    return this.setup.host
  }

  abstract start(): Promise<void>
  /** Replaces the running code. Resolves with false if that is refused. */
  abstract deploy(code: Code): Promise<boolean>
  /** Ends the process that runs the actors, as abruptly as this host can, and goes on in another. */
  abstract crash(): Promise<void>
  protected abstract end(): Promise<void>

  /** The differences that `perdure verify` finds, on a host with a data directory of its own. */
  async verify(): Promise<string[]> {
    return []
  }

  /** Lets a duration pass in virtual time, and a moment in real time. */
  async pass(_ms: number): Promise<void> {
    await delay(10)
  }

  async settle(): Promise<void> {
    for (let quiet = 0, last = -1; quiet < QUIET_PAUSES; await this.pause()) {
      const { position } = await this.client.stats()
      quiet = position === last ? quiet + 1 : 0
      last = position
    }
  }

  /** Awaits a request, and fails instead of hanging if it never settles. */
  async awaited<Result>(request: Promise<Result>): Promise<Result> {
    let isSettled = false
    const note = () => {
      isSettled = true
    }
    request.then(note, note)
    const elapsed = stopwatch()
    for (let round = 0; !isSettled; round++) {
      if (elapsed() > TIMEOUT_MS) throw new Error('a request has got no answer')
      // After the first pauses it probably waits for a timer.
      await (round < 200 ? this.pause() : Promise.all([this.pass(10), delay(1)]))
    }
    return request
  }

  /** For requests that the client does not repeat by itself. Only a cluster has outages while it runs. */
  retried<Result>(request: () => Promise<Result>): Promise<Result> {
    return request()
  }

  pause(): Promise<unknown> {
    return delay(2)
  }

  newPath(): string {
    this.#scratch ??= mkdtempSync(join(tmpdir(), 'perdure-ledger-'))
    return join(this.#scratch, `${++this.#paths}`)
  }

  /** Starts another data directory on the outbox, for the rest of the run. Any row that it delivers is lost to the actors. */
  async startSecondStore(): Promise<string | undefined> {
    if (this.database === undefined || this.#secondStore !== undefined) return undefined
    const warnings: string[] = []
    this.#secondStore = await createRuntime({
      ...this.optionsFor(this.code).options,
      path: this.newPath(),
      outbox: await secondOutbox(this.database),
      logger: { ...logger, warn: (_: object, message: string) => void warnings.push(message) },
    })
    await until(() => warnings.find(message => message.includes('delivers the outbox')))
    return 'a second data directory starts on the outbox'
  }

  async stop(): Promise<void> {
    try {
      await this.#secondStore?.stop()
      await this.end()
    } finally {
      if (this.#scratch) rmSync(this.#scratch, { recursive: true, force: true, maxRetries: 20 })
    }
  }

  protected optionsFor(code: Code) {
    const defined = definitions(this.outside, code, { ...this.setup, ...REAL_TIMES })
    const limits = { ...testLimits, onceGraceMs: 1, recordBytesMax, ...this.setup.limits }
    return {
      defined,
      options: {
        actors: Object.values(defined),
        logger,
        limits,
        authorize,
        redact: ['card'],
        queues: { cards: { elsewhere: true } },
        outbox: this.database?.outbox,
        sources: this.stream && [sourceOf(this.stream, defined)],
        aroundActivity: this.outside.aroundActivity,
      },
    }
  }
}

export class VirtualHost extends Host {
  declare client: TestRuntime

  async start(): Promise<void> {
    this.#define()
    const limits = {
      retentionSweepMs: '12h',
      askTimeoutMs: '1d',
      recordBytesMax,
      ...this.setup.limits,
    } as const
    this.client = await createTestRuntime({
      actors: Object.values(this.definitions),
      logger,
      limits,
      aroundActivity: this.outside.aroundActivity,
    })
  }

  #define(): void {
    this.definitions = definitions(this.outside, this.code, {
      ...this.setup,
      sleepMs: 60_000,
      attemptMs: '1d',
    })
  }

  /** Within a version the test runtime keeps its definitions, and only the code behind them changes. */
  async deploy({ changes, version }: Code): Promise<boolean> {
    this.code.changes = changes
    if (version === this.code.version) await this.crash()
    else {
      this.code.version = version
      this.#define()
      await this.client.deploy({ actors: Object.values(this.definitions) })
    }
    return true
  }

  crash(): Promise<void> {
    return this.client.crash()
  }

  crashFor(downMs: number): Promise<void> {
    return crashFor(this.client as never, downMs)
  }

  /** `advance` would wait in real time for a late response. */
  override pass(ms: number): Promise<void> {
    this.outside.respond()
    return this.client.advance(ms)
  }

  override settle(): Promise<void> {
    return this.outside.isLate ? super.settle() : this.client.advance(10)
  }

  override pause(): Promise<unknown> {
    return turn()
  }

  protected end(): Promise<void> {
    return this.client.stop()
  }
}

export class DirectoryHost extends Host {
  declare client: Runtime
  #path = this.newPath()
  #aroundRewrite = async () => {}

  async start(): Promise<void> {
    await this.#open(this.code)
  }

  /** By a takeover. @param duringGrace runs while the old runtime stops with a long grace period */
  async deploy(code: Code, duringGrace?: () => Promise<void>): Promise<boolean> {
    const old = this.client
    try {
      await this.#open(code)
    } catch (error) {
      if (error instanceof SetupError && error.code === 'InvalidDefinition') return false
      throw error
    }
    await Promise.all([old.stop(duringGrace ? { graceMs: '1d' } : {}), duringGrace?.()])
    return true
  }

  async crash(): Promise<void> {
    await this.client.stop()
    await this.#open(this.code)
  }

  override async verify(): Promise<string[]> {
    const LEDGER_CODE = JSON.stringify({ code: this.code, settings: { ...this.setup, ...REAL_TIMES } })
    const words = [COMMAND_LINE, 'verify', this.#path, '--actors', VERIFIED, '--json']
    const { stdout } = await promisify(execFile)(process.execPath, words, {
      env: { ...process.env, LEDGER_CODE },
    }).catch(error => (error.stdout ? error : Promise.reject(error)))
    const { differences }: { differences: { actor: string; seq: number; what: string }[] } =
      JSON.parse(stdout)
    return differences.map(({ actor, seq, what }) => `${actor} at entry ${seq}: ${what}`)
  }

  /** @param meanwhile runs before and after the rewrite, where an operator would stop and start Litestream */
  async compact(meanwhile: () => Promise<void>): Promise<void> {
    this.#aroundRewrite = meanwhile
    try {
      await this.client.compact()
    } finally {
      this.#aroundRewrite = async () => {}
    }
  }

  async move(): Promise<void> {
    const backup = this.newPath()
    await this.client.stop()
    await perdure('backup', backup, '--retire', '--path', this.#path)
    this.#path = this.newPath()
    await perdure('restore', backup, this.#path, '--move')
    await this.#open(this.code)
  }

  async restore(backup: string, code: Code, hasErasures: boolean): Promise<void> {
    await this.client.stop()
    const list = `${backup}.erasures`
    if (hasErasures) writeFileSync(list, (await perdure('audit', '--erasures', '--path', this.#path)).stdout)
    this.#path = this.newPath()
    await perdure('restore', backup, this.#path, ...(hasErasures ? ['--erasures', list] : []))
    await this.database?.outbox.redeliver({ since: new Date(0) })
    await this.#open(code)
    assert.equal((await this.client.stats()).paused?.reason, 'restored from a backup')
    await this.client.resume()
  }

  protected end(): Promise<void> {
    return this.client.stop()
  }

  async #open(code: Code): Promise<void> {
    const { defined, options } = this.optionsFor(code)
    this.client = await createRuntime({
      ...options,
      path: this.#path,
      ifHeld: 'take',
      aroundCompaction: rewrite => this.#aroundRewrite().then(rewrite).then(this.#aroundRewrite),
    })
    this.definitions = defined
    this.code = code
  }
}

interface Member {
  readonly runtime: Runtime
  readonly link: Link
  readonly path: string
}

/** A server of its own, two members, each behind a link that can be cut, and a client. */
export class ClusterHost extends Host {
  #server!: NatsServer
  readonly #members: Member[] = []

  async start(): Promise<void> {
    this.#server = await startNatsServer()
    await this.#startMembers()
  }

  get members(): readonly Runtime[] {
    return this.#members.map(({ runtime }) => runtime)
  }

  /** To another server. */
  async move(): Promise<void> {
    const backup = this.newPath()
    await perdure('backup', backup, '--retire', '--nats', this.#server.url)
    await this.end()
    this.#server = await startNatsServer()
    await perdure('restore', backup, '--move', '--nats', this.#server.url)
    await this.#startMembers()
  }

  async #startMembers(): Promise<void> {
    for (let count = 0; count < 2; count++) await this.#join(this.code, this.newPath())
    await this.#connect(this.code)
  }

  /** Replaces one member after the other. If one is refused, all go back to the old code. */
  async deploy(code: Code): Promise<boolean> {
    for (let count = 0; count < 2; count++) {
      const path = await this.#leave()
      try {
        await this.#join(code, path)
      } catch (error) {
        if (!(error instanceof SetupError && error.code === 'InvalidDefinition')) throw error
        await this.#join(this.code, path)
        if (count > 0) await this.#join(this.code, await this.#leave())
        return false
      }
    }
    await this.client.close()
    await this.#connect(code)
    return true
  }

  /** Repeats a request that fails because its shard moves or has no owner. An error that names an actor is no outage. */
  override async retried<Result>(request: () => Promise<Result>): Promise<Result> {
    for (const elapsed = stopwatch(); ; await delay(20)) {
      try {
        return await request()
      } catch (error) {
        const { code, retryable, actorId } = Object(error)
        const isOutage = code === 'Unavailable' && retryable && actorId === undefined
        if (!isOutage || elapsed() > TIMEOUT_MS) throw error
      }
    }
  }

  /** The oldest member hears nothing until the other has its shards. Then it gets all that was sent to it, also by `meanwhile`. */
  async isolate(meanwhile: () => Promise<string>): Promise<string> {
    const { link } = this.#members[0]!
    await link.partition()
    try {
      await this.client.count(this.definitions.order)
      return await meanwhile()
    } finally {
      await link.heal()
    }
  }

  /** A member in another zone gets a copy of each shard, so the others delete two journals. When it leaves, they need them again. */
  async visit(meanwhile: () => Promise<unknown>): Promise<void> {
    const paths = this.#members.map(({ path }) => path)
    await this.#join(this.code, this.newPath(), 'second')
    await meanwhile()
    const journals = () => paths.flatMap(path => readdirSync(path)).filter(name => /^shard-\d+$/.test(name))
    await until(() => journals().length <= 2 || undefined)
    this.#members.unshift(this.#members.pop()!)
    await this.#leave()
  }

  /**
   * A third member that has run before stops, so that the others wait for it. It returns after `meanwhile`, and is then
   * drained and removed.
   */
  async awaitRestart(meanwhile: () => Promise<string | undefined>): Promise<string | undefined> {
    const path = this.newPath()
    const runThird = async (beforeStop?: () => Promise<unknown>) => {
      await this.#join(this.code, path, 'first', 'third')
      const { runtime } = this.#members.at(-1)!
      await until(async () => (await runtime.fetch(new Request('http://localhost/readyz'))).ok || undefined)
      await beforeStop?.()
      this.#members.unshift(this.#members.pop()!)
      await this.#leave()
    }
    await runThird()
    await runThird()
    // The doctor's exit code also depends on findings that do not matter here.
    const { stdout } = await perdure('doctor', '--nats', this.#server.url).catch(error => error)
    assert.match(stdout, /member third +is restarting/)
    const line = await meanwhile()
    await runThird(() => until(() => perdure('drain', 'third', '--nats', this.#server.url)))
    return line
  }

  /** Both members are replaced by ones with empty directories. */
  async loseDisks(): Promise<void> {
    await Promise.all([this.#leave(), this.#leave()])
    for (let count = 0; count < 2; count++) await this.#join(this.code, this.newPath())
  }

  async purgeEvents(): Promise<void> {
    const connection = await connectNats({ servers: this.#server.url })
    await (await jetstreamManager(connection)).streams
      .purge('PERDURE_EVENTS')
      .finally(() => connection.close())
  }

  /** The member loses its connection, so it hands nothing over. */
  async crash(): Promise<void> {
    await this.#members[0]!.link.refuse()
    await this.#join(this.code, await this.#leave())
  }

  protected async end(): Promise<void> {
    await this.client?.close()
    await Promise.all([...this.#members].map(() => this.#leave()))
    await this.#server?.stop()
  }

  async #connect(code: Code): Promise<void> {
    const {
      defined,
      options: { aroundActivity: _, queues: __, sources: ___, redact: ____, ...options },
    } = this.optionsFor(code)
    this.client = await connect({ ...options, servers: this.#server.url })
    this.definitions = defined
    this.code = code
  }

  async #join(code: Code, path: string, zone = 'first', member?: string): Promise<void> {
    const { options } = this.optionsFor(code)
    const link = await between(this.#server.url)
    try {
      const runtime = await createRuntime({
        ...options,
        limits: { ...options.limits, memberRestartMsMax: 120_000, leaveMsMax: 1_000, stopMsMax: 1_000 },
        path,
        control: false,
        cluster: { servers: link.url, shards: 2, zone, member },
      })
      this.#members.push({ runtime, link, path })
    } catch (error) {
      await link.close()
      throw error
    }
  }

  /** Stops the oldest member, and resolves with its directory. */
  async #leave(): Promise<string> {
    const { runtime, link, path } = this.#members.shift()!
    await runtime.stop()
    await link.close()
    return path
  }
}
