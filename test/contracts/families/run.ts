/** Runs the walks as a program: `--seeds 1000 --from 1`. Prints which seeds differ, and how. */
import { inspect, parseArgs } from 'node:util'
import '#test/support/distinct-clocks.ts'
import { walk } from './walks.ts'

const { values } = parseArgs({
  options: { seeds: { type: 'string', default: '1000' }, from: { type: 'string', default: '1' } },
})
const { differences, ...counts } = await walk(Number(values.from), Number(values.seeds))
for (const difference of differences) console.error(inspect(difference, { depth: 6 }))
console.log(JSON.stringify({ seeds: Number(values.seeds), differences: differences.length, ...counts }))
if (differences.length > 0) process.exitCode = 1
