/**
 * Prints what one unit of work costs the main thread: `node --predictable program.ts WORK cold|warm DIRECTORY`.
 * `cold` counts calls and bytes. `warm` counts bytes once V8 has optimized the code, which then allocates less but
 * makes the same calls.
 * The clocks stand still and the work comes in waves, so that the machine's load does not change how commands are grouped into commits.
 */
import { Session } from 'node:inspector/promises'
import { getHeapStatistics } from 'node:v8'
import type { WorkName } from './work.ts'

const [name, mode, path] = process.argv.slice(2) as [WorkName, 'cold' | 'warm', string]
const WAVE = 128

Date.now = () => 1.8e12
Object.getPrototypeOf(performance).now = () => 0
const takeCalls = mode === 'cold' ? await countCalls() : undefined
const { start } = await import('./work.ts')
const { run, warmUpWaves } = await start(name, path)

let units = 0
async function waves(count: number): Promise<void> {
  for (let wave = 0; wave < count; wave++) await Promise.all(Array.from({ length: WAVE }, () => run(units++)))
}

const [warmUp, measured] = mode === 'cold' ? [1, 2] : [warmUpWaves, warmUpWaves / 4]
const perUnit = (total: number) => Math.round(total / measured / WAVE)
await waves(warmUp)
await takeCalls?.()
const before = allocatedBytes()
await waves(measured)
const bytes = perUnit(allocatedBytes() - before)
console.log(JSON.stringify({ calls: takeCalls && perUnit(await takeCalls()), bytes }))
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

function allocatedBytes(): number {
  return (getHeapStatistics() as object as { total_allocated_bytes: number }).total_allocated_bytes
}
