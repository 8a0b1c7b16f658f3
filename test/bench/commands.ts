/** The commands bench: the CPU time of each command of the command line, with the runtime's share, on ordinary data and on ten times as much. */
import { ACTORS_MODULE, measureCommands } from '#test/support/sized/commands.ts'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench } from './bench.ts'
import { round } from './statistics.ts'

export const commandsBench: Bench = {
  name: 'commands',
  question: 'does the CPU time of a command grow faster than its data?',
  async *run({ directory, progress }) {
    const actorsModule = await buildAsShipped(ACTORS_MODULE)
    const ordinary: Record<string, number> = {}
    const tenfold: Record<string, number> = {}
    for (const [scale, times] of [
      [1, ordinary],
      [10, tenfold],
    ] as const) {
      const commands = measureCommands(directory, scale, { actorsModule })
      for await (const { label, code, stderr, cpuMs, runtimeCpuMs } of commands) {
        times[label] = cpuMs + runtimeCpuMs
        progress(
          `×${scale} ${label}: ${cpuMs} + ${runtimeCpuMs} ms${code === 0 ? '' : `, exit ${code} ${stderr.slice(0, 200)}`}`,
        )
      }
      yield { bench: 'commands', figure: `CPU ms at ×${scale}`, ...times }
    }
    const ratios = Object.entries(tenfold).map(([label, ms]) => [label, round(ms / ordinary[label]!)])
    yield { bench: 'commands', figure: 'ratio', ...Object.fromEntries(ratios) }
  },
}
