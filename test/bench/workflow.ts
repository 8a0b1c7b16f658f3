/**
 * The workflow bench: the cost of a step after ten steps and after a thousand, and the time to replay a body over a
 * thousand steps, which happens when the workflow is not in memory. Targets: at most 1.5 times the cost, and 5 ms.
 */

import { join } from 'node:path'
import { joined } from '#actors/codec/split-bytes.ts'
import type { StateAt } from '#actors/model/commit.ts'
import { behavior } from '#actors/model/definition.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { commitForm } from '#journal/segment/commit-bytes.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import type { Bench } from './bench.ts'
import { scattered } from './scattered.ts'
import { round } from './statistics.ts'

const WORKFLOWS = 32
/** The number of workflows whose commits are also packed to measure log bytes. They serve as the warm-up too. */
const FEW = 8
/** Consecutive runs of steps: 10 unmeasured, 100 measured, 890 unmeasured (up to step 1,000), 100 measured. */
const STRETCHES = [10, 100, 890, 100] as const
const TIMES_MAX = 1.5
const RERUN_MS_MAX = 5
const RERUNS = 200

const look = activity(async ({ input }: { input: number }) => ({ price: input * 3, at: 'a shop in town' }))

const stepping = defineWorkflow({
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
      const rerunMs = rerun(runtime.shard.journal.read(`stepping/w-${scattered(0)}`)!.record)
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

/**
 * Runs `count` workflows through all stretches. Returns, for each stretch, the growth of `sum` for one step, including
 * its activity and disk write.
 */
async function stretches(
  runtime: EmbeddedRuntime,
  name: string,
  count: number,
  sum: () => number,
): Promise<readonly number[]> {
  const all = Array.from({ length: count }, (_, n) => runtime.actor(stepping, `${name}-${scattered(n)}`))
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

/** Adds up the bytes that commits would take in a cluster's log, which stores large states as differences. */
export function countLog(journal: Journal): { readonly bytes: number; stop(): void } {
  const append = journal.append
  const writer = commitForm.writer()
  const states = new Map<string, StateAt>()
  let bytes = 0
  journal.append = commit => {
    bytes += writer.pack(commit, address => states.get(address)).length
    for (const { record } of commit.records)
      states.set(record.address, {
        seq: record.seq,
        state: record.state,
        lists: () => record,
        recent: () => record.recent,
      })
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

/**
 * Milliseconds for the next step of a workflow that is not in memory, as after a restart. Returns the fastest of many
 * runs, which other load disturbs least.
 */
function rerun({ address: self, state, seq, at }: ActorRecord): number {
  const { logic } = stepping[behavior]
  const context = { self, parent: undefined, seq: seq + 1, at, seed: 1 }
  let fastestMs = Number.POSITIVE_INFINITY
  for (let time = 0; time < RERUNS; time++) {
    const began = performance.now()
    logic.step(logic.decode(joined(state)), { type: 'event', event: { type: 'GO' } }, context)
    fastestMs = Math.min(fastestMs, performance.now() - began)
  }
  return fastestMs
}
