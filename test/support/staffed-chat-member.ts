/**
 * A member that runs the agent of the chat example. Argument: its setting as JSON. The model's id is the member's name.
 */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineSupport } from '#examples/agents/chat/actors.ts'
import { modelAt } from '#examples/agents/model-server.ts'
import { createRuntime } from '#runtime/index.ts'
import { testLimits } from './timeouts.ts'

const { directory, cluster, modelUrl } = JSON.parse(process.argv[2]!)
const support = defineSupport(modelAt(modelUrl, cluster.member), order => {
  appendFileSync(join(directory, 'refunds'), `${order}\n`)
  return 'refunded'
})
await createRuntime({
  actors: [support],
  path: join(directory, cluster.member),
  control: false,
  limits: testLimits,
  cluster,
})
process.stdout.write('ready\n')
