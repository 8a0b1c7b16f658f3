/**
 * The loads bench measures typical kinds of work (cases.ts) on this build's bundle, in rounds whose order alternates. `against DIR`
 * compares them with another build in pairs. Each measurement has a new process and its own data.
 */

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { root } from '#test/support/root.ts'
import { buildAsShipped } from '../as-shipped.ts'
import type { Bench, BenchOptions, Line } from '../bench.ts'
import { fill } from '../fill.ts'
import { measureServiceCase, SERVICE_CASES } from '../service-cases.ts'
import { median, round } from '../statistics.ts'
import { CASES, type Case, COMPARED, type Figures, type Setting } from './cases.ts'

const ROUNDS = 3
const THIS_BUILD = root
/** The first of these that a case measures is its main figure. */
const MAIN_FIGURES = ['cpuMs', 'cpuMsPerSecond', 'perSecond', 'p99Ms']

export const loadsBench: Bench = {
  name: 'loads',
  question: 'the rate and latency of typical kinds of work, and the CPU time and disk space of one unit',
  async *run(options) {
    const unknown = options.cases?.find(name => !Object.hasOwn(CASES, name))
    if (unknown !== undefined)
      throw new Error(`--cases: '${unknown}' is a case of the peers bench, or of 'against'`)
    const cases = (options.cases ?? Object.keys(CASES)).map(name => ({ name, runs: [] as Figures[] }))
    const turns = [...cases]
    for (let n = 1; n <= (options.rounds ?? ROUNDS); n++) {
      for (const { name, runs } of turns) {
        options.progress(`loads, round ${n}: ${name}`)
        runs.push(await measure(await prepare(name, THIS_BUILD, options)))
      }
      turns.reverse()
    }
    for (const { name, runs } of cases)
      yield {
        bench: 'loads',
        case: name,
        perSecondByRound: runs.map(run => round(run.perSecond!)).join(' '),
        ...Object.fromEntries(Object.keys(runs[0]!).map(figure => [figure, medianOf(runs, figure)])),
      }
  },
}

/** @param isTogether runs both builds at the same time: the machine's changing speed then affects their CPU times alike, but rates mean little */
export function againstBench(other: string, pairs: number, isTogether: boolean): Bench {
  return {
    name: 'against',
    question: `${other} → this build: the medians of ${pairs} pair(s), and the medians of their ratios`,
    async *run(options) {
      for (const name of options.cases ?? Object.keys(COMPARED)) {
        const [before, after]: [Figures[], Figures[]] = [[], []]
        const sides = [
          { build: other, runs: before },
          { build: THIS_BUILD, runs: after },
        ]
        for (let pair = 1; pair <= pairs; pair++) {
          options.progress(`${name}, pair ${pair}`)
          const measurements = await Promise.all(sides.map(({ build }) => prepareCase(name, build, options)))
          const run = async (side: number) => sides[side]!.runs.push(await measurements[side]!())
          await (isTogether ? Promise.all([run(0), run(1)]) : run(0).then(() => run(1)))
          sides.reverse()
        }
        if (Object.keys(before[0]!).length === 0)
          options.progress(`${name} is left out: ${other} cannot run it`)
        else yield { bench: 'against', case: name, ...compared(before, after) }
      }
    },
  }
}

/** Returns the function that measures the case on that build. */
async function prepareCase(
  name: string,
  build: string,
  options: BenchOptions,
): Promise<() => Promise<Figures>> {
  if (Object.hasOwn(SERVICE_CASES, name))
    return () => measureServiceCase(name, { ...options, checkout: build })
  const setting = await prepare(name, build, options)
  return () => measure(setting)
}

function compared(before: readonly Figures[], after: readonly Figures[]): Line {
  const ratios = (figure: string): number[] => after.map((run, pair) => run[figure]! / before[pair]![figure]!)
  const figures = Object.keys(after[0]!).flatMap(figure => [
    [figure, [before, after].map(runs => medianOf(runs, figure))],
    [`${figure}Ratio`, round(median(ratios(figure)))],
  ])
  // The ratio of each pair shows how far the pairs agree.
  const main = MAIN_FIGURES.find(figure => figure in after[0]!)!
  return { [`${main}Ratios`]: ratios(main).map(round).join(' '), ...Object.fromEntries(figures) }
}

function medianOf(runs: readonly Figures[], figure: string): number {
  return round(median(runs.map(run => run[figure]!)))
}

/** Makes the data directory of a measurement. A journal that it begins with is made once, and then copied. */
async function prepare(
  name: string,
  build: string,
  { directory, scale = 1 }: BenchOptions,
): Promise<Setting> {
  const load = scaled(CASES[name]!, scale)
  const path = mkdtempSync(join(directory, 'data-'))
  if (load.existing) {
    const { work, count } = load.existing
    const original = join(directory, `${build === THIS_BUILD ? 'this' : 'other'}-${work}-${count}`)
    if (!existsSync(original))
      await (work === 'fill'
        ? fill(original, 0, count, () => {})
        : runProgram({ work, warmUp: 0, count, build, path: original }))
    cpSync(original, path, { recursive: true, filter: file => !statSync(file).isSocket() })
    // Otherwise the first commits would wait for the copy to reach the disk.
    execFileSync('sync')
  }
  return { ...load, build, path }
}

function scaled({ warmUp, count, existing, ...load }: Case, scale: number): Case {
  return {
    ...load,
    warmUp: Math.ceil(scale * warmUp),
    count: Math.ceil(scale * count),
    ...(existing && { existing: { ...existing, count: Math.ceil(scale * existing.count) } }),
  }
}

async function measure(setting: Setting): Promise<Figures> {
  const server = setting.nats && (await startNatsServer(setting.nats))
  try {
    return await runProgram({ ...setting, servers: server?.url })
  } finally {
    await server?.stop()
    rmSync(setting.path, { recursive: true })
  }
}

/** Kills the program once it has printed its figures. */
async function runProgram(setting: Setting): Promise<Figures> {
  const program = await buildAsShipped(new URL('./program.ts', import.meta.url), setting.build)
  const child = new ChildProgram(pathToFileURL(program), [JSON.stringify(setting)])
  try {
    return JSON.parse(await child.ready())
  } finally {
    await child.end()
  }
}
