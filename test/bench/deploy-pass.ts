/**
 * The pass bench: a deploy adds a timeout while very many runs wait, and the process is killed (`kill -9`) when the
 * deploy pass is halfway. A new process completes the pass. Each process meanwhile decides purchases at a steady rate.
 *
 * There is one line for each phase. `afterwards` has the same purchases without the pass, and `passCpuSeconds` is the
 * CPU time of a phase beyond that of its verdicts at the cost that they have there. `rssMaxMb` is the peak so far.
 */
import { join } from 'node:path'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, Line } from './bench.ts'
import { lineOfKilled } from './spawn-killed.ts'
import { round } from './statistics.ts'

const ACTORS = 100_000
const VERDICTS_PER_SECOND = 100

export const passBench: Bench = {
  name: 'pass',
  question: 'what the pass over the waiting actors costs after a deploy, and how much it delays verdicts',
  async *run({ actors = ACTORS, orders = VERDICTS_PER_SECOND, seconds, directory, progress }) {
    const program = await buildAsShipped(new URL('deploy-pass-program.ts', import.meta.url))
    const run = (job: string) => {
      progress(`pass: ${job}`)
      return lineOfKilled(program, [job, join(directory, 'pass'), ...[actors, orders, seconds].map(String)])
    }
    await run('build')
    const untilKill = await run('untilKill')
    const { afterKill, afterwards } = (await run('afterKill')) as unknown as Record<string, Line>
    const cpuOfVerdict = Number(afterwards!.cpuSeconds) / Number(afterwards!.verdicts)
    for (const [phase, line] of Object.entries({
      untilKill,
      afterKill: afterKill!,
      afterwards: afterwards!,
    })) {
      const passCpuSeconds = round(Number(line.cpuSeconds) - cpuOfVerdict * Number(line.verdicts))
      yield {
        bench: 'pass',
        phase,
        actors,
        ...line,
        passCpuSeconds: line === afterwards ? 0 : passCpuSeconds,
      }
    }
  },
}
