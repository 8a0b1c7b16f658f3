/** A member whose activities run until the test ends them (press.ts). Argument: a `PressProgram` as JSON. */
import { join } from 'node:path'
import type { Limits } from '#actors/limits/limits.ts'
import { createRuntime } from '#runtime/index.ts'
import { pressOf } from './press.ts'
import { testLimits } from './timeouts.ts'

export interface PressProgram {
  /** A directory that all members share, where their side effects are recorded. */
  readonly directory: string
  readonly limits?: Partial<Limits>
  readonly cluster: {
    readonly servers: string
    readonly name: string
    readonly shards: number
    readonly member: string
  }
}

const { directory, cluster, limits = {} } = JSON.parse(process.argv[2] ?? '{}') as PressProgram
const runtime = await createRuntime({
  actors: [pressOf(directory, cluster.member)],
  path: join(directory, cluster.member),
  control: false,
  limits: { ...testLimits, ...limits },
  cluster,
})
process.stdout.write('ready\n')
process.on('SIGTERM', () => {
  void runtime.stop().then(() => process.exit())
})
