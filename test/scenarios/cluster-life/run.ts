/**
 * The command line of the cluster's life. `--seeds 30 --from 1` plays those seeds, each for `--steps` (5 by default).
 * With `--checkout DIR`, the members run the code of another built checkout.
 */
import { parseArgs } from 'node:util'
import { playLife } from './life.ts'
import { planOf } from './plan.ts'

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    from: { type: 'string', default: '1' },
    steps: { type: 'string', default: '5' },
    checkout: { type: 'string' },
  },
})
const [seeds, from, steps] = [Number(values.seeds), Number(values.from), Number(values.steps)]
if (![seeds, from, steps].every(number => Number.isSafeInteger(number) && number > 0))
  throw new Error('--seeds, --from and --steps: expected whole numbers above 0')

let failures = 0
for (let seed = from; seed < from + seeds; seed++) {
  const plan = planOf(seed, steps)
  const wait = plan.waitsForRestarts ? 'with' : 'without'
  console.log(`seed ${seed}: ${plan.members.length} members, ${wait} the wait for restarts`)
  const findings = await playLife(plan, {
    checkout: values.checkout,
    onStep: step => console.log(`  ${step}`),
  })
  if (findings.length === 0) continue
  failures++
  console.error([`seed ${seed} has ${findings.length} findings:`, ...findings.slice(0, 10)].join('\n  '))
}
console.log(`${seeds - failures} of ${seeds} lives keep all promises`)
if (failures > 0) process.exitCode = 1
