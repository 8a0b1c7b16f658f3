/** Runs a case in this process. CPU time and bytes are for one unit of work; they include the senders, and not the NATS server. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import { inFlight } from '../in-flight.ts'
import { Latencies } from '../statistics.ts'
import type { Figures, Setting } from './cases.ts'
import { WORK } from './work.ts'

const IN_FLIGHT = 128
/** Lets the journal catch up with the warm-up before a lighter load. */
const REST_MS = 500

type Timed = (n: number, since?: number) => Promise<void>

/** Resolves with no figures if the build cannot do the work. */
export async function measure(setting: Setting): Promise<Figures> {
  const { warmUp, count, perSecond, inFlight: atOnce = IN_FLIGHT } = setting
  const work = await WORK[setting.work](setting)
  if (work === undefined) return {}
  const writtenBefore = bytesWritten()
  await inFlight(warmUp, perSecond ? 8 : IN_FLIGHT, work.run, () => {})
  if (warmUp > 0) await work.finish?.(warmUp)
  if (perSecond || atOnce < IN_FLIGHT) await delay(REST_MS)

  const latencies = new Latencies()
  const timed: Timed = async (n, since = performance.now()) => {
    await work.run(warmUp + n)
    latencies.note(performance.now() - since)
  }
  const loop = setting.work === 'orders' ? monitorEventLoopDelay({ resolution: 1 }) : undefined
  loop?.enable()
  const before = usage()
  await (perSecond ? atRate(count, perSecond, timed) : inFlight(count, atOnce, timed, () => {}))
  await work.finish?.(warmUp + count)
  const after = usage()
  loop?.disable()
  await work.stop()
  return {
    perSecond: (1000 * count) / (after.ms - before.ms),
    cpuUs: (after.cpuUs - before.cpuUs) / count,
    mainCpuUs: (after.mainCpuUs - before.mainCpuUs) / count,
    allocatedBytes: (after.allocatedBytes - before.allocatedBytes) / count,
    ...(!work.finish && { p50Ms: latencies.percentile(50), p99Ms: latencies.percentile(99) }),
    ...(!setting.existing && { diskBytes: bytesIn(setting.path) / (warmUp + count) }),
    // The journal writes its tables later, so this counts from before the warm-up until after the stop.
    writtenBytes: (bytesWritten() - writtenBefore) / (warmUp + count),
    ...(loop && {
      loopDelayP50Ms: loop.percentile(50) / 1e6,
      loopDelayP99Ms: loop.percentile(99) / 1e6,
      loopDelayMaxMs: loop.max / 1e6,
    }),
  }
}

/** A latency counts from the time when its unit was due, so a stall counts for all the units that it delays. */
async function atRate(count: number, perSecond: number, timed: Timed): Promise<void> {
  const began = performance.now()
  const running: Promise<void>[] = []
  for (let n = 0; n < count; n++) {
    const dueAt = began + (1000 * n) / perSecond
    while (performance.now() < dueAt) await delay(1)
    running.push(timed(n, dueAt))
  }
  await Promise.all(running)
}

function usage(): { ms: number; cpuUs: number; mainCpuUs: number; allocatedBytes: number } {
  const all = process.cpuUsage()
  const main: NodeJS.CpuUsage = Reflect.get(process, 'threadCpuUsage')()
  return {
    ms: performance.now(),
    cpuUs: all.user + all.system,
    mainCpuUs: main.user + main.system,
    // This counts the main thread's heap, including the objects that have been collected since.
    allocatedBytes: getHeapStatistics().total_allocated_bytes,
  }
}

/** What this process has written to files and sockets. Only Linux reports it. */
function bytesWritten(): number {
  const path = '/proc/self/io'
  return existsSync(path) ? Number(/wchar: (\d+)/.exec(readFileSync(path, 'utf8'))![1]) : Number.NaN
}

function bytesIn(directory: string): number {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(name =>
    statSync(join(directory, name), { throwIfNoEntry: false }),
  )
  // A file with several hard links counts once.
  return files.reduce((sum, file) => sum + (file?.isFile() ? file.size / file.nlink : 0), 0)
}
