/** Measures one search for the mentions bench, and prints its figures as JSON. Argument: the data directory. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { createRuntime } from '#runtime/index.ts'
import type { Line } from './bench.ts'
import { order, orderOf } from './order-machine.ts'
import { round } from './statistics.ts'

async function measure(path: string): Promise<Line> {
  await using runtime = await createRuntime({ actors: [order], path, control: false })
  const idleMb = process.memoryUsage.rss() / 1e6
  const delays = monitorEventLoopDelay({ resolution: 1 })
  const longestTurn = watchTurns()
  const before = process.cpuUsage()
  delays.enable()
  const { actors } = await runtime.mentions([orderOf(1).orderId, 'ann@example.com'])
  const { user, system } = process.cpuUsage(before)
  return {
    found: actors.length,
    cpuS: round((user + system) / 1e6),
    idleMb: round(idleMb),
    peakMb: round((process.resourceUsage().maxRSS * 1024) / 1e6),
    longestBlockMs: round(delays.max / 1e6),
    longestBlockCpuMs: round(longestTurn()),
  }
}

/** Measures the main thread's CPU time in each turn of the event loop, which other processes do not lengthen. */
function watchTurns(): () => number {
  let longest = 0
  let last = process.threadCpuUsage()
  let next = setImmediate(function turn() {
    const { user, system } = process.threadCpuUsage(last)
    longest = Math.max(longest, (user + system) / 1e3)
    last = process.threadCpuUsage()
    next = setImmediate(turn)
  })
  return () => {
    clearImmediate(next)
    return longest
  }
}

console.log(JSON.stringify(await measure(process.argv[2]!)))
