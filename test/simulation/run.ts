/**
 * The simulation's command line. `--seed 123` prints one run step by step. `--seeds 1000 --from 1` runs many seeds in
 * two processes and prints a replay command for each failure. `--cluster` simulates a cluster instead of an embedded
 * runtime; `--removal` simulates retention, pruning, erasure and compaction. `--sabotage <name>` injects a bug on
 * purpose.
 */
import { parseArgs } from 'node:util'
import { simulations } from './kinds.ts'
import { sabotages } from './sabotage.ts'
import { replayCommand, runSeeds, seedRange } from './seeds.ts'

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string', default: '1000' },
    from: { type: 'string', default: '1' },
    workers: { type: 'string', default: '2' },
    sabotage: { type: 'string' },
    removal: { type: 'boolean', default: false },
    cluster: { type: 'boolean', default: false },
  },
})

const kind = values.cluster ? 'cluster' : values.removal ? 'removal' : 'embedded'
if (values.seed !== undefined) {
  const sabotage = sabotages.find(one => one.name === values.sabotage)
  const result = await simulations[kind]({
    seed: Number(values.seed),
    onTrace: line => console.log(line),
    ...(sabotage === undefined ? {} : { sabotage }),
  })
  console.log(JSON.stringify(result, undefined, 2))
  if (result.failure !== undefined) process.exitCode = 1
} else {
  const [from, count] = [Number(values.from), Number(values.seeds)]
  const summary = await runSeeds({ seeds: seedRange(from, count), workers: Number(values.workers), kind })
  for (const { seed, failure } of summary.failures)
    console.error(`seed ${seed}: ${failure}\n  ${replayCommand(seed, kind)}`)
  console.log(JSON.stringify({ ...summary, failures: summary.failures.length }, undefined, 2))
  if (summary.failures.length > 0) process.exitCode = 1
}
