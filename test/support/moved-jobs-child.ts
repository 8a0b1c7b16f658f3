/** A member with an outbox and a source: `PATH SERVERS CLUSTER SHARDS`. */
import pg from 'pg'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { JOB_OPTIONS, listSource } from './moved-jobs.ts'

const [path, servers = '', name, shards] = process.argv.slice(2)
await createRuntime({
  ...JOB_OPTIONS,
  path,
  queues: 'elsewhere',
  outbox: await postgresOutbox(new pg.Pool()),
  sources: [listSource(servers)],
  cluster: { servers, name, shards: Number(shards) },
})
console.log('ready')
