/**
 * Random machines run through a whole runtime, with each executor, beside XState. States, contexts, calls and actions must agree after each
 * move. Every other machine begins in XState, moves in at a random step, and moves out again. `PERDURE_WALKS_SEED` sets the first seed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import {
  type AnyActor,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type Snapshot,
} from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { isSoak } from '#test/support/effort.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'
import { SteadyClock } from '../families/walks.ts'
import { EVENTS, machineOf, Outside } from './machines.ts'

const COUNT = Number(process.env.PERDURE_WALKS ?? (isSoak ? 5_000 : 20))
const FROM = Number(process.env.PERDURE_WALKS_SEED ?? 1)
const STEPS = 24
const PER_RUNTIME = 20
const logger = { warn() {}, error() {} }

/** One actor in XState. */
class InXState {
  readonly outside = new Outside()
  readonly clock = new SteadyClock()
  readonly actor: AnyActor
  readonly #machine: AnyStateMachine

  constructor(seed: number, snapshot?: Snapshot<unknown>) {
    this.#machine = machineOf(seed, this.outside)
    this.actor = createActor(this.#machine, { clock: this.clock, ...(snapshot && { snapshot }) })
    this.actor.subscribe({ error() {} })
    this.actor.start()
  }

  get snapshot(): AnyMachineSnapshot {
    return this.actor.getSnapshot()
  }

  /** XState restores no timers, so those that Perdure must start are set by hand. */
  withDelays(): this {
    const { actor, snapshot } = this
    for (const { after } of snapshot._nodes.toSorted((a, b) => a.order - b.order))
      for (const { eventType: type, delay } of after) {
        const ms =
          typeof delay === 'number' ? delay : Object(this.#machine.implementations.delays).computed(snapshot)
        actor.system.scheduler.schedule(actor, actor, { type }, ms, type)
      }
    return this
  }

  async take({ events, settles, ms }: Move): Promise<void> {
    for (const type of events) this.actor.send({ type })
    this.outside.slow.get(settles)?.()
    this.clock.advance(ms)
    await turn()
  }
}

interface Move {
  /** They are sent in one tick. */
  readonly events: readonly string[]
  readonly settles: string
  readonly ms: number
}

function moveOf(random: Random, { slow }: Outside): Move {
  const none = { events: [], settles: '', ms: 0 }
  if (slow.size > 0 && random.chance(0.4)) return { ...none, settles: random.pick([...slow.keys()]) }
  if (random.chance(0.35)) return { ...none, ms: 10 }
  return { ...none, events: Array.from({ length: random.between(1, 3) }, () => random.pick(EVENTS)) }
}

function seenOf({ status, value, context }: AnyMachineSnapshot, { calls, actions, slow }: Outside): object {
  // Older releases of XState abort no promise when an error ends the machine.
  const running = status === 'active' ? [...slow.keys()].sort() : []
  return { status, value, context, actions, calls: calls.toSorted(), running }
}

function laneOf(seed: number, executor: 'compiled' | 'reference') {
  const outside = new Outside()
  return {
    seed,
    outside,
    definition: defineMachine({
      type: `w${seed}`,
      machine: machineOf(seed, outside),
      version: '1',
      executor,
    }),
  }
}

async function walk(
  runtime: VirtualTimeRuntime,
  { seed, outside, definition }: ReturnType<typeof laneOf>,
  tally: Record<'calls' | 'in' | 'out' | 'refused', number>,
): Promise<void> {
  const random = new Random(seed, 'moves')
  const handle = runtime.actor(definition, 'w')
  const { host } = runtime.engine.shard
  const settled = async () => {
    do await host.whenIdle().then(() => turn())
    while (!host.isIdle)
  }
  let expected = new InXState(seed)
  const isActive = () => expected.snapshot.status === 'active'
  await turn()
  if (seed % 2 === 0) await handle.start(undefined)
  else {
    for (let left = random.between(0, 10); left > 0 || expected.outside.slow.size > 0; left--) {
      if (!isActive() || left < -STEPS) return
      await expected.take(moveOf(random, expected.outside))
    }
    if (!isActive()) return
    await handle.start(undefined, { snapshot: expected.actor.getPersistedSnapshot() })
    expected = new InXState(seed, expected.actor.getPersistedSnapshot()).withDelays()
    tally.in++
  }
  for (let step = 0; ; step++) {
    await settled()
    const found = seenOf((await handle.getSnapshot()) as never, outside)
    assert.deepEqual({ seed, step, ...found }, { seed, step, ...seenOf(expected.snapshot, expected.outside) })
    if (step === STEPS || !isActive()) break
    const move = moveOf(random, expected.outside)
    await expected.take(move)
    // An early event that is refused counts as one that is ignored.
    const unlessEarly = (error: Error) => assert.equal(error.name, 'UnexpectedEvent', error)
    await Promise.all(move.events.map(type => handle.send({ type }).catch(unlessEarly)))
    outside.slow.get(move.settles)?.()
    // `advance` would wait for the slow promises.
    const until = runtime.clock.now() + move.ms
    while (move.ms > 0 && runtime.clock.ring(until)) await settled()
    runtime.clock.moveTo(until)
  }
  tally.calls += outside.calls.length
  if (outside.slow.size > 0) {
    await assert.rejects(handle.getPersistedSnapshot(), /cannot hold .*(first|second)-/)
    tally.refused++
  } else if (isActive()) {
    await compareInXState(
      seed,
      random,
      await handle.getPersistedSnapshot(),
      expected.actor.getPersistedSnapshot(),
    )
    tally.out++
  }
  if (isActive()) await handle.terminate('the walk is over')
}

async function compareInXState(
  seed: number,
  random: Random,
  movedOut: Snapshot<unknown>,
  original: Snapshot<unknown>,
): Promise<void> {
  const [found, expected] = [new InXState(seed, movedOut), new InXState(seed, original)]
  for (let step = 0; step < STEPS && expected.snapshot.status === 'active'; step++) {
    const move = moveOf(random, expected.outside)
    await Promise.all([found.take(move), expected.take(move)])
    assert.deepEqual(
      { seed, ...seenOf(found.snapshot, found.outside) },
      { seed, ...seenOf(expected.snapshot, expected.outside) },
    )
  }
}

for (const executor of ['compiled', 'reference'] as const)
  test(`${COUNT} machines with promises behave as in XState, from seed ${FROM} (${executor})`, async t => {
    const tally = { calls: 0, in: 0, out: 0, refused: 0 }
    for (let done = 0; done < COUNT; done += PER_RUNTIME) {
      const lanes = Array.from({ length: Math.min(PER_RUNTIME, COUNT - done) }, (_, index) =>
        laneOf(FROM + done + index, executor),
      )
      await using runtime = new VirtualTimeRuntime({
        actors: lanes.map(lane => lane.definition),
        logger,
        limits: { digestEvery: 1 },
      })
      for (const lane of lanes) await walk(runtime, lane, tally)
      assertReplays(runtime)
    }
    t.diagnostic(JSON.stringify(tally))
    assert.ok(
      tally.calls > 2 * COUNT && Math.min(tally.in, tally.out, tally.refused) >= COUNT / 10,
      JSON.stringify(tally),
    )
  })
