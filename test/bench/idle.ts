/**
 * The idle bench: very many idle orders, first machines and then workflows, each with a distant timer and started
 * through the public API. A new process then opens their journal. Measures the time to open, the memory, and the
 * latency of a durable event and of a read for a random order. Targets: 300 MB, 10 ms.
 */
import { join } from 'node:path'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import type { Bench, BenchOptions, Figure, Line } from './bench.ts'
import { idle } from './idle-machine.ts'
import { idleWorkflow } from './idle-workflow.ts'
import { inFlight } from './in-flight.ts'
import { orderOf } from './order-machine.ts'
import { measureFresh } from './spawn-fresh.ts'
import { round } from './statistics.ts'

const ACTORS = 1_000_000
const AT_ONCE = 1_000
const RSS_MB_MAX = 300
const ANSWER_MS_MAX = 10

export const idleBench: Bench = {
  name: 'idle',
  question: 'what many sleeping orders cost a process, and how soon any one of them answers',
  async *run({ actors = ACTORS, directory, progress }) {
    for (const what of ['idle', 'idle-workflow'] as const)
      yield measured(what, { actors, directory, progress })
  },
}

async function measured(
  what: 'idle' | 'idle-workflow',
  { actors = ACTORS, directory, progress }: Pick<BenchOptions, 'actors' | 'directory' | 'progress'>,
): Promise<Line> {
  const path = join(directory, what)
  const began = performance.now()
  const bytes = await build(what, path, actors, share =>
    progress(`${what}: ${share} of ${actors} orders born`),
  )
  const buildMs = performance.now() - began
  progress('idle: opening in a fresh process')
  const fresh = await measureFresh(what, path, actors)
  return {
    bench: 'idle',
    what,
    actors,
    buildSeconds: round(buildMs / 1000),
    birthsPerSecond: round((actors / buildMs) * 1000),
    bytesPerActor: round(bytes / actors),
    ...fresh,
    holdsMemory: atMost(fresh.rssMaxMb, RSS_MB_MAX),
    holdsAnswer: atMost(fresh.askP99Ms, ANSWER_MS_MAX),
  }
}

async function build(
  what: 'idle' | 'idle-workflow',
  path: string,
  actors: number,
  told: (share: string) => void,
): Promise<number> {
  const of = what === 'idle' ? idle : (idleWorkflow as unknown as typeof idle)
  const runtime = await createRuntime({ actors: [of], path, limits: { activeActorsMax: AT_ONCE } })
  try {
    const birth = (n: number) => runtime.actor(of, orderOf(n).orderId).start(orderOf(n))
    await inFlight(actors, AT_ONCE, birth, told)
    return (runtime as EmbeddedRuntime).shard.journal.bytes()
  } finally {
    await runtime.stop()
  }
}

function atMost(figure: Figure | undefined, max: number): boolean {
  return typeof figure === 'number' && figure <= max
}
