/** A member of the deploy bench, with default limits, in a process of its own. Argument: its setting as JSON. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Perdure from 'perdure'
import { answering } from './answering.ts'
import { defineDeployActors } from './deploy-actors.ts'

const { checkout, path, cluster } = JSON.parse(process.argv[2] ?? '{}')
const perdure: typeof Perdure = await import(
  checkout === undefined ? 'perdure' : pathToFileURL(join(checkout, 'dist/bundle/index.js')).href
)
const member = await perdure.createRuntime({
  actors: Object.values(defineDeployActors(perdure)),
  path,
  cluster,
  logger: { warn() {}, error: (fields, message) => console.error(message, fields) },
})

answering({
  ready: async () => {
    while (!(await member.fetch(new Request('http://localhost/readyz'))).ok) await delay(50)
  },
  end: async () => {
    await member.stop()
    process.nextTick(() => process.disconnect?.())
  },
})
