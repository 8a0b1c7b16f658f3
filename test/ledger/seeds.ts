/** Plays a seed, and says what is wrong with it. */
import { drawPlan } from './plan.ts'
import { type PlayOptions, play, type Result } from './play.ts'
import { report, shrunk } from './shrink.ts'

export interface SeedResult extends Result {
  /** If it broke a promise: the shrunk plan, and the command that repeats the seed. */
  readonly failure?: string
}

export async function playSeed(
  seed: number,
  options: PlayOptions & { onCluster?: boolean; shrinks?: boolean } = {},
): Promise<SeedResult> {
  const plan = drawPlan(seed, options.onCluster ? 'cluster' : undefined)
  const result = await play(plan, options)
  if (result.findings.length === 0) return result
  const smallest = options.shrinks === false ? ([plan, result] as const) : await shrunk(plan, result, options)
  const command = `node test/ledger/run.ts --seeds 1 --from ${seed}${options.onCluster ? ' --cluster' : ''}`
  return { ...result, failure: `seed ${seed} (${command})\n${report(smallest[0], smallest[1])}` }
}
