/** A member that runs the example agent for refunds. Argument: its setting as JSON. The model's id is the member's name. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { modelAt } from '#examples/agents/model-server.js'
import { refunds } from '#examples/agents/refunds.js'
import { createRuntime } from '#runtime/index.js'
import { testLimits } from './timeouts.js'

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
