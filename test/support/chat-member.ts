/** A member that runs the example agent for refunds. Argument: its setting as JSON. The model's id is the member's name. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { modelAt } from '#examples/agents/model-server.ts'
import { refunds } from '#examples/agents/refunds.ts'
import { createRuntime } from '#runtime/index.ts'
import { testLimits } from './timeouts.ts'

const { directory, cluster, modelUrl } = JSON.parse(process.argv[2]!)
const support = refunds(modelAt(modelUrl, cluster.member), {
  find: async () => ({ total: 20 }),
  async refund(id) {
    appendFileSync(join(directory, 'refunds'), `${id}\n`)
    return 'refunded'
  },
})
await createRuntime({
  actors: [support],
  path: join(directory, cluster.member),
  control: false,
  limits: testLimits,
  cluster,
})
process.stdout.write('ready\n')
