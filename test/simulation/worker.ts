/** A child process that runs its share of the seeds and sends each result to its parent. */
import { once } from 'node:events'
import { kindOf, simulations } from './kinds.ts'

const [seeds] = (await once(process, 'message')) as [number[]]
const simulate = simulations[kindOf(process.argv[2])]
for (const seed of seeds) {
  const result = await simulate({ seed })
  await new Promise<void>(resolve => process.send?.(result, () => resolve()))
}
process.disconnect?.()
