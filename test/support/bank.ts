/** Accounts and transfers between them, for tests of backups. A lost or repeated message shows in the sum of the balances. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { checkIntegrity, openJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { builtInDefinitions } from '#runtime/features/built-in.ts'
import {
  type AnyDefinition,
  activity,
  asks,
  defineStore,
  defineWorkflow,
  type Runtime,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { startRuntime } from './members.ts'
import { NEVER_MS } from './timeouts.ts'

export const OPENING = 100

export const account = defineStore({
  type: 'account',
  version: '1',
  create: () => undefined,
  selectors: { balance: ({ context }) => context.balance },
  store: {
    context: { balance: OPENING },
    schemas: { emitted: { booked: z.object({ transfer: z.string(), cents: z.number() }) } },
    on: {
      book: ({ balance }, { transfer, cents }: { transfer: string; cents: number }, enqueue) => {
        enqueue.emit.booked({ transfer, cents })
        return { balance: balance + cents }
      },
    },
  },
})

export const transfer = defineWorkflow({
  type: 'transfer',
  version: '1',
  actors: {
    book: asks(account, 'balance', { timeoutMs: NEVER_MS }),
    clear: activity(async () => 'cleared'),
  },
  *run({ book, clear, sleep, key }, { from, to, cents }: { from: string; to: string; cents: number }) {
    yield* book({ key: from, event: { type: 'book', transfer: key, cents: -cents } })
    yield* clear(undefined)
    yield* sleep(20)
    yield* book({ key: to, event: { type: 'book', transfer: key, cents } })
    // biome-ignore lint/nursery/noJsRestrictedProperties: a step derives it from the position of the actor's first entry
    return crypto.randomUUID()
  },
})

/** Holds a large value. */
export const vault = defineStore({
  type: 'vault',
  version: '1',
  create: () => undefined,
  store: {
    context: { files: [] as Blob[] },
    on: { put: ({ files }, { file }: { file: Blob }) => ({ files: [...files, file] }) },
  },
})

export async function textsIn(runtime: Runtime, key: string): Promise<string[]> {
  const { files = [] } = (await runtime.actor(vault, key).getSnapshot())?.context ?? {}
  return Promise.all(files.map(file => file.text()))
}

/** Directories and runtimes that are removed and stopped when the test ends. */
export class BackupFixture {
  readonly #directory: string
  readonly #actors: readonly AnyDefinition[]
  readonly #running: Runtime[] = []
  readonly errors: string[] = []

  private constructor(directory: string, actors: readonly AnyDefinition[]) {
    this.#directory = directory
    this.#actors = actors
  }

  static async open(t: TestContext, actors: readonly AnyDefinition[]): Promise<BackupFixture> {
    const fixture = new BackupFixture(await mkdtemp(join(tmpdir(), 'perdure-backup-')), actors)
    t.after(async () => {
      await fixture.stopAll()
      await rm(fixture.#directory, { recursive: true, maxRetries: 20 })
    })
    return fixture
  }

  path(name: string): string {
    return join(this.#directory, name)
  }

  async start(name: string, options: Partial<RuntimeOptions> = {}): Promise<Runtime> {
    const runtime = await startRuntime({
      actors: this.#actors,
      path: this.path(name),
      logger: {
        warn() {},
        error: (fields, message) => this.errors.push(`${message} ${JSON.stringify(fields)}`),
      },
      ...options,
      limits: {
        leaveMsMax: 100,
        stopMsMax: 100,
        retentionSweepMs: 50,
        ...options.limits,
      },
    })
    this.#running.push(runtime)
    return runtime
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.#running.splice(0).map(runtime => runtime.stop()))
  }

  /** Replays every history in a data directory, of either kind. Returns the number of entries. */
  verify(name: string): number {
    const directory = this.path(name)
    const shards = shardsIn(directory).map(shard => join(directory, `shard-${shard}`))
    const bindings = new Bindings(this.#actors as never, { builtIn: builtInDefinitions() })
    let entries = 0
    for (const path of shards.length === 0 ? [directory] : shards) {
      assert.deepEqual(checkIntegrity(path).damagedRecords, [])
      const journal = openJournal({ path, readOnly: true })
      try {
        const report = verifyJournal(journal, bindings, limits)
        assert.deepEqual(report.differences, [])
        entries += report.entries
      } finally {
        journal.close()
      }
    }
    return entries
  }
}

/** Runs the command line, which must succeed, and returns its report. */
export async function report(...args: string[]) {
  const { code, stdout, stderr } = await perdure(undefined, ...args, '--json')
  assert.equal(code, 0, stderr)
  return JSON.parse(stdout)
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}
