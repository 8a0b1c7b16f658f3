/** Runs many seeds in a few child processes and sums up their results. */
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Kind } from './kinds.ts'
import type { SimulationResult } from './simulation.ts'

export interface Summary {
  readonly seeds: number
  readonly failures: readonly { readonly seed: number; readonly failure: string }[]
  readonly steps: number
  readonly entries: number
  readonly crashes: number
  readonly counts: Readonly<Record<string, number>>
  readonly seconds: number
}

const WORKER = new URL('./worker.ts', import.meta.url)

/** The shell command that replays a seed step by step. */
export function replayCommand(seed: number, kind: Kind = 'embedded'): string {
  const form = kind === 'embedded' ? '' : ` --${kind}`
  return `node ${fileURLToPath(new URL('./run.ts', import.meta.url))} --seed ${seed}${form}`
}

export async function runSeeds(options: {
  seeds: readonly number[]
  workers: number
  kind?: Kind
}): Promise<Summary> {
  const { seeds, kind = 'embedded' } = options
  const began = performance.now()
  const results: SimulationResult[] = []
  const workers = Math.max(1, Math.min(options.workers, seeds.length))
  await Promise.all(
    Array.from({ length: workers }, (_, at) =>
      work(
        kind,
        seeds.filter((_, index) => index % workers === at),
        results,
      ),
    ),
  )
  const counts: Record<string, number> = {}
  for (const result of results)
    for (const [what, times] of Object.entries(result.counts)) counts[what] = (counts[what] ?? 0) + times
  const sum = (of: 'steps' | 'entries' | 'crashes') =>
    results.reduce((total, result) => total + result[of], 0)
  return {
    seeds: results.length,
    failures: results
      .flatMap(({ seed, failure }) => (failure === undefined ? [] : [{ seed, failure }]))
      .sort((a, b) => a.seed - b.seed),
    steps: sum('steps'),
    entries: sum('entries'),
    crashes: sum('crashes'),
    counts,
    seconds: Math.round((performance.now() - began) / 100) / 10,
  }
}

export function seedRange(from: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => from + at)
}

/** Runs the seeds in one process. */
function work(kind: Kind, seeds: readonly number[], results: SimulationResult[]): Promise<void> {
  return new Promise((resolve, reject) => {
    const child = fork(WORKER, [kind], { execArgv: [] })
    child.send(seeds)
    let ended: SimulationResult | undefined
    child.on('message', (result: SimulationResult) => {
      ended = result
      results.push(result)
    })
    child.on('error', reject)
    child.on('exit', code => {
      if (code === 0) resolve()
      else reject(new Error(`a worker ended with ${code} after seed ${ended?.seed ?? 'none'}`))
    })
  })
}
