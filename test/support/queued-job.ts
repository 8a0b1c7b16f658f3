/** A workflow with one activity, for tests of queues and limits. Its output is the activity's, or the code of its error. */
import {
  type ActivityArguments,
  type ActivityOptions,
  activity,
  type Client,
  defineWorkflow,
} from '#runtime/index.ts'

export type Work = (call: ActivityArguments<unknown>) => Promise<unknown>

export function queuedJob(
  options: ActivityOptions | ActivityOptions<number>,
  run: Work = async () => 'runtime',
  type = 'job',
) {
  return defineWorkflow({
    type,
    version: '1',
    actors: { mail: activity(run, options as ActivityOptions<unknown>) },
    *run({ mail }, input: unknown) {
      try {
        return yield* mail(input)
      } catch (error) {
        const { code, message } = error as Error & { code?: string }
        return code ?? message
      }
    },
  })
}

/** Starts jobs whose keys and inputs are numbers. Returns a function that waits for their outputs. */
export async function startJobs(
  client: Pick<Client, 'actor'>,
  job: ReturnType<typeof queuedJob>,
  count: number,
  from = 0,
): Promise<() => Promise<unknown[]>> {
  const handles = Array.from({ length: count }, (_, n) => client.actor(job, String(from + n)))
  await Promise.all(handles.map((handle, n) => handle.start(from + n)))
  return () => Promise.all(handles.map(handle => handle.output()))
}

/** The most of these times, in ms, that lie within one second. */
export function mostInASecond(times: readonly number[]): number {
  const sorted = [...times].sort((a, b) => a - b)
  let most = 0
  let first = 0
  for (const [last, time] of sorted.entries()) {
    while (sorted[first]! <= time - 1_000) first++
    most = Math.max(most, last - first + 1)
  }
  return most
}
