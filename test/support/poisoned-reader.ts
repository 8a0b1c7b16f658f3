/** A member with a local consumer that prints each story, and dies of one with a text. Arguments: server, directory. */
import { writeSync } from 'node:fs'
import { startRuntime } from './members.ts'
import { newsroom } from './newsroom.ts'

const [servers = '', path = ''] = process.argv.slice(2)
const logger = { warn() {}, error() {} }
const runtime = await startRuntime({ actors: [newsroom], path, logger, cluster: { servers, shards: 1 } })
const group = await runtime.consumerGroup('readers', newsroom, { events: ['story'] })
writeSync(1, 'ready\n')
group.consume(
  ({ event, attempt }) => {
    writeSync(1, `story ${event.n}, attempt ${attempt}\n`)
    if (event.text !== undefined) process.kill(process.pid, 'SIGKILL')
  },
  { local: true, leaseMs: 3_000, retry: { attempts: 1 } },
)
