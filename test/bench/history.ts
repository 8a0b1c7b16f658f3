/**
 * The history bench: one actor with very many entries. A new process opens the journal and asks the actor (target: 100
 * ms), then reads pages of its history.
 */
import { join } from 'node:path'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import type { Bench } from './bench.ts'
import { idle } from './idle-machine.ts'
import { inFlight } from './in-flight.ts'
import { orderOf } from './order-machine.ts'
import { measureFresh } from './spawn-fresh.ts'
import { round } from './statistics.ts'

const AT_ONCE = 1_000
const ANSWER_MS_MAX = 100

export const historyBench: Bench = {
  name: 'history',
  question: 'how soon an actor with a long history is back, and how fast its history is read',
  async *run({ entries, directory, progress }) {
    const path = join(directory, 'history')
    const began = performance.now()
    const bytes = await build(path, entries, share => progress(`history: ${share} of ${entries} entries`))
    const buildMs = performance.now() - began
    progress('history: opening in a fresh process')
    const fresh = await measureFresh('history', path, entries)
    const { openAndFirstAnswerMs } = fresh
    yield {
      bench: 'history',
      entries,
      buildSeconds: round(buildMs / 1000),
      entriesPerSecond: round((entries / buildMs) * 1000),
      bytesPerEntry: round(bytes / entries),
      ...fresh,
      holdsAnswer: typeof openAndFirstAnswerMs === 'number' && openAndFirstAnswerMs <= ANSWER_MS_MAX,
    }
  },
}

/** The start counts as the first entry. */
async function build(path: string, entries: number, told: (share: string) => void): Promise<number> {
  const runtime = await createRuntime({ actors: [idle], path })
  try {
    const actor = runtime.actor(idle, orderOf(0).orderId)
    await actor.start(orderOf(0))
    await inFlight(entries - 1, AT_ONCE, () => actor.send({ type: 'NUDGE' }), told)
    return (runtime as EmbeddedRuntime).shard.journal.bytes()
  } finally {
    await runtime.stop()
  }
}
