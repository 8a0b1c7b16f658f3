/**
 * The workflow bench: what a step costs a workflow that has few steps behind it, and one that has a thousand; and how long a
 * body takes to run again over that many, which happens when it is not in memory. Bound to hold: 1.5 times, 5 ms.
 */
import { join } from 'node:path'
import { behaviour } from '../../actors/definition.js'
import type { Journal } from '../../actors/journal.js'
import type { ActorRecord } from '../../actors/record.js'
import { commitForm } from '../../journal/segment/commit-bytes.js'
import type { EmbeddedRuntime } from '../../runtime/embedded/embedded-runtime.js'
import { activity, createRuntime, workflow } from '../../runtime/index.js'
import type { Bench } from './bench.js'
import { round } from './statistics.js'

const WORKFLOWS = 32
/** Those whose commits are packed a second time, and with which the program warms up. */
const FEW = 8
/** Steps taken in a row: to the tenth, those that are measured, to the thousandth, those that are measured. */
const STRETCHES = [10, 100, 890, 100] as const
const TIMES_MAX = 1.5
const RERUN_MS_MAX = 5
const RERUNS = 200

const look = activity(async ({ input }: { input: number }) => ({ price: input * 3, at: 'a shop in town' }))

const stepping = workflow({
  type: 'stepping',
  version: '1',
  actors: { look },
  types: { events: {} as { type: 'GO' }, context: {} as { sum: number } },
  context: { sum: 0 },
  *run({ look, receive, context }) {
    for (const steps of STRETCHES) {
      yield* receive('GO')
      for (let step = 0; step < steps; step++) context.sum += (yield* look(step)).price
    }
    yield* receive('GO')
  },
})

export const workflowBench: Bench = {
  name: 'workflow',
  question: 'what a step costs a workflow after ten and after a thousand',
  async *run({ directory, progress }) {
    const path = join(directory, 'workflow')
    const runtime = (await createRuntime({ actors: [stepping], path })) as EmbeddedRuntime
    try {
      progress('workflow: bytes of the log')
      const log = countLog(runtime.shard.journal)
      const [, early, , late] = await stretches(runtime, 'few', FEW, () => log.bytes)
      log.stop()
      progress('workflow: processor time')
      const [, earlyUs, , lateUs] = await stretches(runtime, 'w', WORKFLOWS, cpuUs)
      const rerunMs = rerun(runtime.shard.journal.read('stepping/w-0')!.record)
      yield {
        bench: 'workflow',
        workflows: WORKFLOWS,
        cpuUsStep10: round(earlyUs!),
        cpuUsStep1000: round(lateUs!),
        logBytesStep10: round(early!),
        logBytesStep1000: round(late!),
        rerunMs: round(rerunMs),
        holdsCpu: lateUs! <= earlyUs! * TIMES_MAX,
        holdsLog: late! <= early! * TIMES_MAX,
        holdsRerun: rerunMs <= RERUN_MS_MAX,
      }
    } finally {
      await runtime.stop()
    }
  },
}

/** Takes all steps of so many workflows, and says of each stretch what one step added to a sum, activity and disk included. */
async function stretches(
  runtime: EmbeddedRuntime,
  name: string,
  count: number,
  sum: () => number,
): Promise<readonly number[]> {
  const all = Array.from({ length: count }, (_, n) => runtime.actor(stepping, `${name}-${n}`))
  await Promise.all(all.map(one => one.start()))
  const costs: number[] = []
  for (const steps of STRETCHES) {
    const before = sum()
    await Promise.all(all.map(one => one.ask({ type: 'GO' }, { until: 'receive', timeoutMs: 600_000 })))
    costs.push((sum() - before) / (steps * count))
  }
  return costs
}

export function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

/** Adds up what commits take in the log of a cluster, which holds what changed of a large state. */
export function countLog(journal: Journal): { readonly bytes: number; stop(): void } {
  const append = journal.append
  const writer = commitForm.writer()
  const states = new Map<string, ActorRecord>()
  let bytes = 0
  journal.append = commit => {
    bytes += writer.pack(commit, address => states.get(address)).length
    for (const { record } of commit.records) states.set(record.address, record)
    return append.call(journal, commit)
  }
  return {
    get bytes() {
      return bytes
    },
    stop() {
      journal.append = append
    },
  }
}

/** Milliseconds for the next step of one that is not in memory, as after a start; of many the fastest, which neighbours disturb least. */
function rerun({ address: self, state, seq, at }: ActorRecord): number {
  const { logic } = stepping[behaviour]
  const context = { self, parent: undefined, seq: seq + 1, at, seed: 1 }
  let fastestMs = Number.POSITIVE_INFINITY
  for (let time = 0; time < RERUNS; time++) {
    const began = performance.now()
    logic.step(logic.decode(state), { type: 'event', event: { type: 'GO' } }, context)
    fastestMs = Math.min(fastestMs, performance.now() - began)
  }
  return fastestMs
}
