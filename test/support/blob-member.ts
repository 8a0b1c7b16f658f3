/** A member that runs `report` (blob-actors.ts). Argument: its `path` and `cluster` as JSON. */
import { createRuntime } from '#runtime/index.ts'
import { report } from './blob-actors.ts'
import { testLimits } from './timeouts.ts'

const { path, cluster } = JSON.parse(process.argv[2] ?? '{}')
await createRuntime({
  actors: [report],
  path,
  cluster,
  control: false,
  limits: testLimits,
})
process.stdout.write('ready\n')
