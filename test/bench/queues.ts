/**
 * The queues benches, embedded and on a cluster of two members in this process. `queues`: how fast one worker empties a
 * queue. `workers`: a queue with a rate on three workers, one of them in Python and one killed every few seconds.
 */

import { once } from 'node:events'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, createRuntime, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { listeningOf } from '#runtime/tools/cli/input/tokens.ts'
import { serveLocally } from '#runtime/tools/cli/output/local-server.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { startPythonWorker } from '#test/support/python-worker.ts'
import { mostInASecond } from '#test/support/queued-job.ts'
import { until } from '#test/support/until.ts'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, BenchOptions, Line } from './bench.ts'
import { inFlight } from './in-flight.ts'
import { scattered } from './scattered.ts'
import { round } from './statistics.ts'

const PER_SECOND = 500
const KILL_EVERY_MS = 3_000
const MODES = ['embedded', 'cluster'] as const
const job = defineWorkflow({
  type: 'job',
  version: '1',
  actors: { mail: activity(async () => 'runtime', { queue: 'mail' }) },
  *run({ mail }, input: unknown) {
    return yield* mail(input)
  },
})

export const queuesBench: Bench = {
  name: 'queues',
  question:
    'how many activities a second go through one queue, and the CPU of each with the step on its result',
  async *run(options) {
    const count = options.actors ?? 30_000
    for (const mode of MODES) {
      await using queue = await filledQueue(mode, count, undefined, options)
      const worker = await startWorker({ ...queue.reach, concurrency: 500 })
      const [began, cpu] = [performance.now(), process.cpuUsage()]
      await emptied(queue.runtime, count)
      const [ms, { user, system }] = [performance.now() - began, process.cpuUsage(cpu)]
      const [[workerUs]] = await Promise.all([once(worker.output, 'line'), worker.end('SIGTERM')])
      yield {
        bench: 'queues',
        mode,
        ...(mode === 'cluster' && { syncAlways: options.syncAlways ?? false }),
        activities: count,
        perSecond: round((count / ms) * 1000),
        runtimeCpuUs: round((user + system) / count),
        workerCpuUs: round((Number(workerUs) - Number(await worker.ready())) / count),
      }
    }
  },
}

export const workersBench: Bench = {
  name: 'workers',
  question: 'whether each queued activity is done and the rate is kept while workers are killed',
  async *run(options) {
    const count = options.actors ?? 10_000
    for (const mode of MODES) {
      await using queue = await filledQueue(mode, count, PER_SECOND, options)
      const log = join(options.directory, `${mode}.log`)
      const settings = { log, leaseMs: 2_000 }
      const began = performance.now()
      const steady = await startWorker({ ...settings, url: queue.url })
      const killPython = startPythonWorker(queue.url)
      const end = emptied(queue.runtime, count).then(() => true)
      let kills = -1
      for (let isEmpty = false; !isEmpty; kills++) {
        const victim = await startWorker({ ...settings, ...queue.reach })
        isEmpty = await Promise.race([end, delay(KILL_EVERY_MS, false)])
        await victim.end()
      }
      const seconds = round((performance.now() - began) / 1000)
      await Promise.all([steady.end('SIGTERM'), killPython()])
      yield {
        bench: 'workers',
        mode,
        activities: count,
        seconds,
        kills,
        ...(await audit(queue.runtime, count, log)),
      }
    }
  },
}

async function filledQueue(
  mode: (typeof MODES)[number],
  count: number,
  perSecond: number | undefined,
  { directory, shards = 16, syncAlways, progress }: BenchOptions,
) {
  progress(`${mode}: queueing ${count} activities`)
  const server = mode === 'cluster' ? await startNatsServer({ syncAlways }) : undefined
  const paths = (server ? ['a', 'b'] : ['a']).map(name => mkdtempSync(join(directory, name)))
  const common = {
    actors: [job],
    queues: { mail: { elsewhere: true, perSecond } },
    cluster: server && { servers: server.url, shards },
  }
  const runtimes = await Promise.all(
    paths.map(path => createRuntime({ authorize: () => true, ...common, path })),
  )
  const isBalanced = ({ owned, membership }: ClusterMember) =>
    membership.members().length === 2 && owned.length === membership.wanted().own.size
  if (server) await until(() => (runtimes as ClusterMember[]).every(isBalanced) || undefined)
  const runtime = runtimes[0]!
  await inFlight(
    count,
    500,
    n => runtime.actor(job, scattered(n)).start({ to: n }),
    () => {},
  )
  const http = await serveLocally(runtime.handler, '--http', 0, listeningOf({}))
  return {
    runtime,
    url: http.url,
    reach: server ? { servers: server.url } : { path: paths[0] },
    async [Symbol.asyncDispose]() {
      http.stopAccepting()
      await Promise.all(runtimes.map(one => one.stop()))
      await http.close()
      await server?.stop()
    },
  }
}

async function startWorker(options: object): Promise<ChildProgram> {
  const program = await buildAsShipped(new URL('./queue-worker.ts', import.meta.url))
  return ChildProgram.start(pathToFileURL(program), [JSON.stringify(options)])
}

async function emptied(runtime: Runtime, count: number): Promise<void> {
  // Poll the last job first: counting all the time would distort the measurement.
  const last = runtime.actor(job, scattered(count - 1))
  while ((await last.getSnapshot())?.status === 'active') await delay(100)
  while ((await runtime.count(job, { status: 'active' })) > 0) await delay(50)
}

/** Compares the actors' histories with the Node workers' log. */
async function audit(runtime: Runtime, count: number, log: string): Promise<Line> {
  const claimedAt: number[] = []
  const found = { doneByNode: 0, doneByPython: 0, leasesExpired: 0, returned: 0, miscounted: 0 }
  await inFlight(
    count,
    50,
    async n => {
      const handle = runtime.actor(job, scattered(n))
      const history = (await historyOf(handle)).map(({ at, command }) => ({
        at,
        event: commandAsEvent(command),
      }))
      const claims = history.filter(({ event }) => event.type === '$claim')
      const results = history.map(({ event }) => event).filter(({ type }) => type === '$result')
      claimedAt.push(...claims.map(({ at }) => at))
      const { output, attempt } = results.at(-1)!
      if (output === 'node') found.doneByNode++
      if (output === `sent to ${n}`) found.doneByPython++
      found.leasesExpired += results.length - 1
      // A claim whose worker was killed during the poll is returned, and does not count as an attempt.
      const returned = history.filter(({ event }) => event.type === '$unclaim').length
      found.returned += returned
      if (attempt !== claims.length - returned || attempt !== results.length) found.miscounted++
    },
    () => {},
  )
  const runs = readFileSync(log, 'utf8').trim().split('\n')
  claimedAt.sort((a, b) => a - b)
  return {
    ...found,
    notDone: count - found.doneByNode - found.doneByPython,
    attempts: claimedAt.length - found.returned,
    attemptsRunTwice: runs.length - new Set(runs).size,
    limitPerSecond: PER_SECOND,
    meanPerSecond: round((claimedAt.length / (claimedAt.at(-1)! - claimedAt[0]!)) * 1000),
    mostInAnySecond: mostInASecond(claimedAt),
  }
}
