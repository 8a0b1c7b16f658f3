/**
 * Walks of random machines with children, under Perdure's engine and under XState itself. After each event and the timers
 * that become due, the observable state must be the same.
 */
import { isDeepStrictEqual } from 'node:util'
import { type AnyActor, type AnyMachineSnapshot, type AnyStateMachine, createActor } from 'xstate'
import { childAddress } from '#actors/model/address.ts'
import { snapshotOf } from '#runtime/core/engine/step/actor-instance.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '#test/simulation/random.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { familyOf, outside } from './machines.ts'

const STEPS = 14
/** Walks per runtime. They step together to share commits and fsyncs; a seed behaves the same when it runs alone. */
const TOGETHER = 100
const blockOf = (seed: number) => Math.floor(seed / TOGETHER)

export interface Difference {
  readonly seed: number
  readonly executor: string
  readonly step: number
  readonly found: unknown
  readonly expected: unknown
}

/** Differences found, and statistics with which a test can assert that the walks were not trivial. */
export interface Walked {
  readonly differences: readonly Difference[]
  /** Children created. */
  readonly births: number
  /** Messages of children to their parents. */
  readonly messages: number
  /** Events that were dropped because their target child had stopped. */
  readonly dropped: number
}

/** A virtual clock for XState that fires timers in order of due time. */
export class SteadyClock {
  #now = 0
  #last = 0
  readonly #timers = new Map<number, { readonly at: number; readonly task: () => void }>()

  setTimeout(task: () => void, ms: number): number {
    this.#timers.set(++this.#last, { at: this.#now + ms, task })
    return this.#last
  }

  clearTimeout(id: number): void {
    this.#timers.delete(id)
  }

  advance(ms: number): void {
    const until = this.#now + ms
    for (;;) {
      const [first] = [...this.#timers].sort(([, one], [, other]) => one.at - other.at)
      if (first === undefined || first[1].at > until) break
      this.#timers.delete(first[0])
      this.#now = Math.max(this.#now, first[1].at)
      first[1].task()
    }
    this.#now = until
  }
}

interface Walk {
  readonly seed: number
  readonly random: Random
  readonly machine: AnyStateMachine
  readonly clock: SteadyClock
  readonly actor: AnyActor
}

/** Starts the machine of a seed under XState itself. */
function begin(seed: number, counts: { dropped: number }): Walk {
  const random = new Random(seed)
  const machine = familyOf(random)
  const clock = new SteadyClock()
  const actor = createActor(machine, {
    clock,
    inspect: ({ type, actorRef }) => {
      if (
        type === '@xstate.event' &&
        (actorRef as unknown as { _processingStatus: number })._processingStatus === 2
      )
        counts.dropped++
    },
  })
  return { seed, random, machine, clock, actor: actor.start() }
}

interface Seen {
  readonly value: unknown
  readonly births?: number
  readonly log?: readonly string[]
  readonly children?: Readonly<Record<string, unknown>>
}

function seenOf(snapshot: AnyMachineSnapshot, childOf: (id: string) => AnyMachineSnapshot | undefined): Seen {
  const { births, log } = snapshot.context
  const children = Object.keys(snapshot.children).sort()
  return {
    value: snapshot.value,
    births,
    log,
    children: Object.fromEntries(
      children.map(id => {
        const child = childOf(id)
        return [id, child && [child.value, child.context.n, child.status]]
      }),
    ),
  }
}

/** Walks the machines of `count` seeds, starting at `from`. */
export async function walk(from: number, count: number): Promise<Walked> {
  const differences: Difference[] = []
  const counts = { births: 0, messages: 0, dropped: 0 }
  const blocks = new Map<number, number[]>()
  for (let seed = from; seed < from + count; seed++)
    blocks.set(blockOf(seed), [...(blocks.get(blockOf(seed)) ?? []), seed])
  for (const together of blocks.values()) differences.push(...(await walkTogether(together, counts)))
  return { differences, ...counts }
}

async function walkTogether(
  seeds: readonly number[],
  counts: { births: number; messages: number; dropped: number },
): Promise<readonly Difference[]> {
  const walks = seeds.map(seed => begin(seed, counts))
  const lanes = walks.flatMap(walk =>
    (['compiled', 'reference'] as const).map(executor => {
      const type = `f${walk.seed}-${executor}`
      return {
        walk,
        executor,
        definition: defineMachine({
          machine: walk.machine,
          type,
          version: '1',
          executor,
        }),
      }
    }),
  )
  await using runtime = new VirtualTimeRuntime({
    actors: lanes.map(({ definition }) => definition),
    logger: listeningLogger(),
  })
  const handles = lanes.map(({ definition }) => runtime.actor(definition, 'f'))
  await Promise.all(handles.map(handle => handle.start(undefined)))
  await runtime.advance(0)
  for (const { clock } of walks) clock.advance(0)
  const time = new Random(blockOf(seeds[0]!), 'time')
  const differences = new Map<object, Difference>()
  for (let step = 0; step < STEPS; step++) {
    const ms = time.pick([0, 0, 4, 10, 14, 20, 40])
    const events = new Map(walks.map(walk => [walk, { type: walk.random.pick(outside) }]))
    for (const walk of walks) {
      walk.actor.send(events.get(walk)!)
      walk.clock.advance(ms)
    }
    await Promise.all(lanes.map(({ walk }, index) => handles[index]!.send(events.get(walk)! as never)))
    await runtime.advance(ms)
    if (time.chance(0.1)) await runtime.crash()
    for (const lane of lanes) {
      if (differences.has(lane)) continue
      const { walk, executor, definition } = lane
      const expected = seenOf(walk.actor.getSnapshot(), id =>
        (walk.actor.getSnapshot() as AnyMachineSnapshot).children[id]?.getSnapshot(),
      )
      const address = `${definition.type}/f`
      const read = (of: string) => {
        const instance = runtime.engine.shard.host.read(of)
        return instance && (snapshotOf(instance) as unknown as AnyMachineSnapshot)
      }
      const found = seenOf(read(address)!, id => read(childAddress(address, id)))
      if (!isDeepStrictEqual(found, expected))
        differences.set(lane, { seed: walk.seed, executor, step, found, expected })
    }
  }
  for (const { actor } of walks) {
    const { births, log } = (actor.getSnapshot() as AnyMachineSnapshot).context
    counts.births += births
    counts.messages += log.length
    actor.stop()
  }
  return [...differences.values()]
}
