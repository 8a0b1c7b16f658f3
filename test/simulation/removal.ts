/**
 * Simulates retention, `keep`, erasure and compaction on real files, with crashes and torn writes. The model is an
 * in-memory journal that gets every durable commit.
 *
 * Checks: a commit removes only data that may be removed; every recovery equals the model and verifies; no file has a
 * byte of an erased actor; at the end all expired data is gone.
 */
import assert from 'node:assert/strict'
import { PerdureError, SetupError } from '#actors/errors/errors.ts'
import { rootOf } from '#actors/model/address.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { SqliteJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { withOverrides } from '#runtime/tools/testing/with-overrides.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { noteTakerWith } from '#test/support/note-taker.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { FileDisk } from './disk.ts'
import { type Plan, planFor } from './plan.ts'
import { Random } from './random.ts'
import { RunRecord } from './run-record.ts'
import { ProcessClock, Scheduler } from './scheduler.ts'
import { simulatedJournal } from './simulated-journal.ts'
import type { SimulationOptions, SimulationResult } from './simulation.ts'

const START_MS = Date.UTC(2026, 0, 1)
const BUSY_MS = 2_000
const CALM_MS = 2_000
const REQUESTS = 70
const KEYS = ['a', 'b', 'c', 'd']

export function simulateRemoval(options: SimulationOptions): Promise<SimulationResult> {
  return new RemovalSimulation(options).run(options.seed)
}

class RemovalSimulation {
  readonly #random: Random
  readonly #scheduler: Scheduler
  readonly #record: RunRecord
  readonly #plan: Plan
  readonly #disk: FileDisk
  readonly #policy: { readonly retainMs: number; readonly keep: { entries: number; ms: number } }
  readonly #person: ReturnType<typeof noteTakerWith>
  readonly #model = new MemoryJournal()
  /** Addresses whose erasure this process was asked for. */
  readonly #erasing = new Set<string>()
  /** The number of erasure requests for each key. Every text includes it, to distinguish texts from before and after an erasure. */
  readonly #erasures = new Map<string, number>()
  #process = { alive: false }
  #runtime: EmbeddedRuntime | undefined
  #torn: Commit | undefined
  #ids = 0
  #crashes = 0

  constructor({ seed, onTrace }: SimulationOptions) {
    const random = new Random(seed, 'removal')
    const plan = planFor(random)
    const limits = {
      ...plan.limits,
      poisonAttemptsMax: 1_000,
      inboxCommandsMax: 1_000,
      retentionSweepMs: random.pick([30, 200]),
      retentionShareMax: random.pick([1, 256]),
      materializeSliceEntriesMax: random.pick([1, 128]),
    }
    this.#random = random
    this.#plan = { ...plan, limits, settleFaults: { none: 6, inside: 3, after: 1 } }
    this.#scheduler = new Scheduler(START_MS, random)
    this.#record = new RunRecord(this.#scheduler, START_MS, onTrace)
    this.#disk = new FileDisk({ random, limits, lies: false, onDamage: this.#record.fail })
    this.#policy = {
      retainMs: random.pick([0, 200]),
      keep: { entries: random.pick([1, 4]), ms: random.pick([0, 300]) },
    }
    this.#person = noteTakerWith(this.#policy)
  }

  async run(seed: number): Promise<SimulationResult> {
    const [scheduler, record] = [this.#scheduler, this.#record]
    const refused = (error: unknown) => {
      if (!(error instanceof PerdureError || error instanceof SetupError))
        record.fail(String((error as Error).stack))
    }
    for (let count = 0; count < REQUESTS; count++)
      scheduler.schedule(
        this.#random.between(0, BUSY_MS / 50) * 50,
        () => void this.#request().catch(refused),
      )
    try {
      this.#start()
      while (
        record.failure === undefined &&
        scheduler.now < START_MS + BUSY_MS + CALM_MS &&
        (await scheduler.step())
      )
        if (this.#mayDie && this.#random.chance(this.#plan.deathAtTask)) this.#die('between two tasks')
      this.#die('at the end')
      this.#checkRemains(this.#recover())
    } catch (error) {
      record.fail(String((error as Error).stack))
    }
    this.#process.alive = false
    this.#disk.remove()
    const { failure, counts } = record
    return {
      seed,
      failure,
      counts,
      steps: scheduler.steps,
      entries: this.#model.position,
      crashes: this.#crashes,
      trace: record.digest(),
    }
  }

  get #mayDie(): boolean {
    return this.#scheduler.now < START_MS + BUSY_MS && this.#crashes < 8
  }

  async #request(): Promise<unknown> {
    const [process, runtime] = [this.#process, this.#runtime!]
    if (!process.alive) return
    const key = this.#random.pick(KEYS)
    const actor = runtime.actor(this.#person, key)
    const erasures = this.#erasures.get(key) ?? 0
    const secret = `secret-${key}-${erasures}-`
    const type = this.#random.weighted({ NOTE: 30, FAIL: 3, LEAVE: 3, erase: 2, compact: 1 })
    this.#record.trace(`${type} ${key}`)
    if (type === 'compact') return runtime.compact().then(() => this.#record.count('compacted'))
    if (type !== 'erase') {
      const event = { type, text: secret.repeat(this.#random.pick([1, 1, 1, 900])) }
      return type === 'FAIL'
        ? sendUnawaited(runtime, actor.id, event, `fail-${++this.#ids}`)
        : actor.send(event)
    }
    this.#erasing.add(actor.id)
    this.#erasures.set(key, erasures + 1)
    await actor.erase().catch((error: unknown) => {
      // A simulated death closes the journal, but cannot stop code that was about to read it.
      if (process.alive) throw error
    })
    if (!process.alive) return
    assert.deepEqual(filesWith(this.#disk.path, secret), [], `${secret} was erased`)
    return this.#record.count('erased')
  }

  #start(): void {
    const [scheduler, random, process] = [this.#scheduler, this.#random, { alive: true }]
    const { trace, fail } = this.#record
    const journal = simulatedJournal(this.#recover(), {
      ...{ scheduler, random, process, trace, disk: this.#disk },
      durableModel: {
        add: commit => this.#durable(commit),
        perhaps: commit => {
          this.#torn = commit
        },
      },
      writeFault: () => (this.#mayDie ? random.weighted(this.#plan.writeFaults) : 'none'),
      settleFault: () => (this.#mayDie ? random.weighted(this.#plan.settleFaults) : 'none'),
      die: (why, isDone) => this.#die(why, isDone),
    })
    // After a crash, the read position shows whether a commit without entries was stored.
    const append = (commit: Commit) =>
      journal.append({ ...commit, taken: [{ inbox: 'sends', sequence: ++this.#ids, hash: '' }] })
    this.#process = process
    this.#erasing.clear()
    this.#runtime = new EmbeddedRuntime({
      actors: [this.#person],
      clock: new ProcessClock(scheduler, random, process, 0),
      limits: this.#plan.limits,
      logger: { warn: (_, message) => trace(message), error: (_, message) => trace(message) },
      mintId: () => `id-${++this.#ids}`,
      openJournal: () => withOverrides(journal, { append }),
      onFailed: error =>
        error.message.includes('says the simulation')
          ? this.#die('the journal failed')
          : fail(String(error.stack)),
    })
  }

  #die(why: string, isDone = false): void {
    if (!this.#process.alive) return
    this.#process.alive = false
    this.#crashes++
    this.#record.count(`death ${why}`)
    this.#record.trace(`dies ${why}`)
    if (!isDone) this.#disk.crash()
    this.#scheduler.schedule(this.#random.pick([0, 60]), () => this.#start())
  }

  #durable(commit: Commit): void {
    const { retainMs, keep } = this.#policy
    const { count, fail } = this.#record
    const { now } = this.#scheduler
    const recordOf = (address: string) =>
      (commit.records.find(one => one.record.address === address) ?? this.#model.read(address))?.record
    for (const root of commit.removals?.roots ?? []) {
      if (commit.removals?.isErasure && this.#erasing.has(root)) continue
      const record = recordOf(root)
      if (record === undefined || record.status === 'active' || record.at > now - retainMs)
        fail(`${root} was removed early`)
      if (this.#model.rootsWithLetters([root]).size > 0) fail(`${root} was removed with a dead letter`)
      count('expired')
    }
    for (const { address, seq, at } of commit.removals?.bases ?? []) {
      if (seq > (recordOf(address)?.seq ?? 0) - keep.entries || at > now - keep.ms)
        fail(`${address} was pruned too far`)
      count('pruned')
    }
    this.#model.append(commit).catch(error => fail(String(error)))
  }

  #recover(): Journal {
    const journal = this.#disk.open() as SqliteJournal
    if (this.#torn !== undefined && journal.taken()[0]?.sequence === this.#torn.taken?.[0]?.sequence)
      this.#durable(this.#torn)
    this.#torn = undefined
    if (journal.hasErasure) this.#record.count('erasure resumed')
    assert.deepEqual(contentsOf(journal), contentsOf(this.#model))
    assert.equal(journal.verifyChain(), this.#model.position)
    assert.deepEqual(verifyJournal(journal, new Bindings([this.#person]), this.#plan.limits).differences, [])
    return journal
  }

  #checkRemains(journal: Journal): void {
    assert.equal(journal.hasErasure, false)
    journal.materialize()
    const { actors } = contentsOf(journal)
    for (const { address, status, entries } of actors) {
      const mayStay = status === 'active' || journal.rootsWithLetters([rootOf(address)]).size > 0
      assert.ok(mayStay, `${address} has outlived its retention`)
      assert.ok(entries.length <= this.#policy.keep.entries, `${address} has ${entries.length} entries`)
    }
    const stored = [...journal.commits(0)].flatMap(commit => commit.entries)
    assert.equal(stored.length, actors.flatMap(one => one.entries).length, 'entries in segments')
  }
}

function contentsOf(journal: Journal) {
  const actors = journal
    .list({ limit: 100 })
    .map(actor => ({ ...actor, entries: journal.entries(actor.address, 0, 1_000) }))
  const letters = journal.deadLetters(undefined, 100).map(({ id }) => id)
  return { actors, letters, counts: journal.counts(), pending: journal.pending() }
}
