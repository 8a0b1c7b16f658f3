/** A workflow with one slow step, which notes each of its beginnings in a file that all processes share. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { activity, defineWorkflow } from '#runtime/index.ts'

export const STEPS = ['mail', 'pay', 'mailOnWorker', 'payOnWorker'] as const

export interface Job {
  readonly key: string
  readonly step: (typeof STEPS)[number]
  /** The step ends once this file exists, or after `ms`. */
  readonly gate: string
  readonly ms: number
}

export interface Beginning {
  readonly key: string
  /** A member's id, `worker` or `consumer`. */
  readonly by: string
  readonly atMs: number
}

/** The monotonic clock, which all processes of a machine share. */
export function steadyMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n)
}

export function beginningsIn(directory: string): Beginning[] {
  const text = readFileSync(join(directory, 'beginnings'), { encoding: 'utf8', flag: 'a+' })
  return text
    .split('\n')
    .slice(0, -1)
    .map(line => JSON.parse(line))
}

export function slowJobs(directory: string, by: string) {
  async function work({
    input: { key, gate, ms },
    signal,
  }: {
    input: Job
    signal: AbortSignal
  }): Promise<string> {
    const atMs = steadyMs()
    appendFileSync(
      join(directory, 'beginnings'),
      `${JSON.stringify({ key, by, atMs } satisfies Beginning)}\n`,
    )
    while (steadyMs() < atMs + ms && !existsSync(gate)) await delay(200, undefined, { signal })
    return 'done'
  }
  const queued = {
    mailOnWorker: activity(work, { queue: 'slow' }),
    payOnWorker: activity(work, { queue: 'slow', once: true }),
  }
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    types: { emitted: {} as { type: 'ordered'; job: Job } },
    actors: { mail: activity(work), pay: activity(work, { once: true }), ...queued },
    *run(steps, input: Job) {
      steps.emit({ type: 'ordered', job: input })
      try {
        return yield* steps[input.step](input)
      } catch (error) {
        return String((error as { code?: string }).code)
      }
    },
  })
  return { job, queued, work }
}
