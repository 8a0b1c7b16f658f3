/**
 * Prints what one unit of work costs the main thread: `node --predictable program.js WORK calls|bytes DIRECTORY`.
 * The clocks stand still and the work comes in waves, so that the machine's load does not change how commands are grouped into commits.
 */
import { Session } from 'node:inspector/promises'
import { getHeapStatistics } from 'node:v8'
import type { WorkName } from './work.js'

const [name, measure, path] = process.argv.slice(2) as [WorkName, 'calls' | 'bytes', string]
const WAVE = 128

Date.now = () => 1.8e12
Object.getPrototypeOf(performance).now = () => 0
const take = measure === 'calls' ? await countCalls() : countBytes()
const { start } = await import('./work.js')
const { run, warmUpWaves } = await start(name, path)

let units = 0
async function waves(count: number): Promise<void> {
  for (let wave = 0; wave < count; wave++) await Promise.all(Array.from({ length: WAVE }, () => run(units++)))
}

// Optimized code allocates less, but makes the same calls.
const [warmUp, measured] = measure === 'calls' ? [1, 2] : [warmUpWaves, warmUpWaves / 4]
await waves(warmUp)
await take()
await waves(measured)
console.log(Math.round((await take()) / measured / WAVE))
process.exit()

/** Returns a function that gives the calls of JavaScript functions, outside Node.js itself, since it was last called. */
async function countCalls(): Promise<() => Promise<number>> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true })
  return async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const functions = result.filter(({ url }) => url.startsWith('file:')).flatMap(script => script.functions)
    return functions.reduce((sum, { ranges }) => sum + ranges[0]!.count, 0)
  }
}

function countBytes(): () => Promise<number> {
  let total = 0
  return async () => {
    const before = total
    total = (getHeapStatistics() as object as { total_allocated_bytes: number }).total_allocated_bytes
    return total - before
  }
}
