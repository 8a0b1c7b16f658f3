/**
 * Drives an order along a path in a real embedded runtime; after each move its state must match the path. The process may
 * crash once, at any commit: unanswered events are then sent again, and running service calls are repeated.
 */
import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import { limits } from '../../../../actors/limits/limits.js'
import { type Address, addressOf } from '../../../../actors/model/address.js'
import type { OrderOutput } from '../../../../examples/orders/actors/order-context.js'
import { sequentialIds } from '../../../../runtime/compose.js'
import { EmbeddedRuntime } from '../../../../runtime/embedded/embedded-runtime.js'
import { snapshotOf } from '../../../../runtime/engine/step/actor-instance.js'
import { VirtualClock } from '../../../../runtime/testing/virtual-clock.js'
import { quietLogger } from '../../../../runtime/util/default-logger.js'
import { SystemClock } from '../../../../runtime/util/system-clock.js'
import { withOverrides } from '../../../simulation/with-overrides.js'
import { MemoryJournal } from '../../../support/memory-journal.js'
import { noon } from './order-life.js'
import type { PipelineFixture } from './pipeline-fixture.js'
import { type Move, purchaseBy } from './pipeline-moves.js'
import { lookOf, type Path } from './pipeline-paths.js'

/** The commit at which the process crashes, counted from 1, and whether that commit is written first. */
export interface Death {
  readonly commit: number
  readonly written: boolean
}

export interface Ended {
  readonly output: OrderOutput
  /** The side effects of the services, by idempotency key. */
  readonly effects: readonly string[]
  readonly commits: number
  /** The number of commits before each move. */
  readonly commitsBefore: readonly number[]
  readonly died: boolean
}

/** A runtime on a virtual clock that the test controls. */
export interface Driven {
  readonly engine: EmbeddedRuntime
  readonly clock: VirtualClock
  /** Called before each move. */
  readonly beforeMove?: (move: number) => Promise<void>
}

const retryMs = 5_000
const turnsMax = 2_000

/** Runs one order along a path, in its own runtime with an in-memory journal. */
export async function runPath(path: Path, fixture: PipelineFixture, death?: Death): Promise<Ended> {
  const mortal = new Mortal(fixture, death)
  try {
    const commitsBefore: number[] = []
    const { engine, clock } = mortal
    const beforeMove = async () => void commitsBefore.push(mortal.commits)
    await drive(path, 'o-1', fixture, { engine, clock, beforeMove }, mortal)
    const { output } = look(mortal.engine, addressOf('order', 'o-1'))!
    return {
      output: output as OrderOutput,
      effects: [...fixture.effects].sort(),
      commits: mortal.commits,
      commitsBefore,
      died: mortal.hasDied,
    }
  } finally {
    fixture.forget()
    fixture.effects.clear()
    mortal.engine.shard.host.runner.abort('the test ends')
    await mortal.engine.stop()
  }
}

/** Drives the order `key` along a path. */
export async function drive(
  path: Path,
  key: string,
  fixture: PipelineFixture,
  { engine, clock, beforeMove }: Driven,
  mortal?: Mortal,
): Promise<void> {
  const address = addressOf('order', key)
  fixture.isSplit = path.kind === 'split'
  const birth = clock.now()
  for (const [index, move] of path.moves.entries()) {
    await beforeMove?.(index)
    const until = clock.now() + (move.cause.kind === 'wait' ? move.cause.ms : 0)
    await perform(move, `${key}:${index}`, address, birth, fixture, { engine, clock }, mortal)
    await reach(path, index, address, until, { engine, clock })
    fixture.answered()
  }
}

async function perform(
  { cause, name }: Move,
  commandId: string,
  target: Address,
  birth: number,
  fixture: PipelineFixture,
  { engine }: Driven,
  mortal: Mortal | undefined,
): Promise<void> {
  if (cause.kind === 'answer') return fixture.answer(cause.deed, cause.answer)
  if (cause.kind === 'wait') return
  // The promised date is relative to the order's creation.
  const isPurchase = cause.event.type === 'PURCHASED'
  const event = { ...(isPurchase ? purchaseBy(fixture.isSplit ? 'split' : 'single', birth) : cause.event) }
  for (let tries = 0; tries < 3; tries++) {
    const lost = mortal === undefined || mortal.hasDied ? [] : [mortal.restarted]
    const sent = engine.service.submit({ kind: 'message', commandId, target, event }).then(
      ({ handled }) => assert.ok(handled, `${name} was not handled`),
      (error: unknown) => {
        if (mortal?.hasDied !== true) throw error
        return 'lost'
      },
    )
    if ((await Promise.race([sent, ...lost])) !== 'lost') return
  }
  assert.fail(`${name} was lost again and again`)
}

/** Waits until the order's state matches the path, advancing time only as far as necessary. */
async function reach(
  path: Path,
  index: number,
  address: Address,
  until: number,
  { engine, clock }: Driven,
): Promise<void> {
  let still = 0
  for (let turns = 0; turns < turnsMax; turns++) {
    await turn()
    const { host } = engine.shard
    if (!host.isIdle) {
      still = 0
      continue
    }
    const snapshot = look(engine, address)
    const isThere = snapshot !== undefined && lookOf(snapshot) === path.looks[index]
    if (isThere && clock.now() >= until) return
    if (++still < 3) continue
    still = 0
    if (clock.ring(Math.max(until, clock.now() + (isThere ? 0 : retryMs)))) continue
    clock.moveTo(until)
    host.start()
  }
  assert.fail(
    `after ${path.moves
      .slice(0, index + 1)
      .map(move => move.name)
      .join(', ')}: found ${JSON.stringify(look(engine, address))}`,
  )
}

function look(engine: EmbeddedRuntime, address: Address) {
  const instance = engine.shard.host.read(address)
  return instance && snapshotOf(instance)
}

/** A runtime that crashes at a given commit and restarts on the same journal. */
class Mortal implements Driven {
  readonly engine: EmbeddedRuntime
  readonly clock = new VirtualClock(noon, new SystemClock())
  readonly #journal = new MemoryJournal()
  readonly #fixture: PipelineFixture
  readonly #death: Death | undefined
  commits = 0
  hasDied = false
  /** Resolves to `lost` once the runtime has crashed and restarted. */
  readonly restarted: Promise<'lost'>
  #begunAgain: () => void = () => {}

  constructor(fixture: PipelineFixture, death: Death | undefined) {
    this.#fixture = fixture
    this.#death = death
    this.restarted = new Promise(resolve => {
      this.#begunAgain = () => resolve('lost')
    })
    this.engine = new EmbeddedRuntime({
      actors: [fixture.definition],
      clock: this.clock,
      limits,
      logger: { ...quietLogger(), warn() {} },
      mintId: sequentialIds('test'),
      openJournal: () =>
        withOverrides(this.#journal, {
          wasKilled: this.hasDied,
          append: commit => this.#append(commit),
          close: () => {},
        }),
    })
  }

  async #append(commit: Parameters<MemoryJournal['append']>[0]): Promise<void> {
    this.commits++
    const dies = !this.hasDied && this.commits === this.#death?.commit
    if (!dies || this.#death?.written === true) await this.#journal.append(commit)
    if (!dies) return
    this.hasDied = true
    setImmediate(() => {
      this.#fixture.forget()
      this.engine.restart()
      this.#begunAgain()
    })
    return new Promise(() => {})
  }
}
