/** The mentions bench: what a search of all stored data costs, and how long it blocks other work at a time. */

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { fileURLToPath } from 'node:url'
import { createRuntime } from '#runtime/index.ts'
import type { Bench, Line } from './bench.ts'
import { fill } from './fill.ts'
import { order, orderOf } from './order-machine.ts'
import { round } from './statistics.ts'

const ORDERS = 200_000
const THIS_FILE = fileURLToPath(import.meta.url)

export const mentionsBench: Bench = {
  name: 'mentions',
  question: 'what a search of all stored data costs, and how long it blocks the event loop',
  async *run({ actors = ORDERS, directory, progress }) {
    const path = join(directory, 'mentions')
    const bytes = await fill(path, 0, actors, share => progress(`mentions: ${share}`))
    // In a new process, whose peak memory is that of the search and not of the filling.
    const measured: Line = JSON.parse(execFileSync(process.execPath, [THIS_FILE, path], { encoding: 'utf8' }))
    yield { orders: actors, journalMb: round(bytes / 1e6), ...measured }
  },
}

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

if (process.argv[1] === THIS_FILE) console.log(JSON.stringify(await measure(process.argv[2]!)))
