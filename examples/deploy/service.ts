/**
 * A service to deploy: a runtime with its probes and metrics on one port. It is a member of a cluster if NATS_URL is set.
 * Otherwise REPLICA_URL turns on continuous backup by Litestream.
 * Clients reach its actors through NATS or the data directory, so the port serves nothing else.
 */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { activity, createRuntime, defineWorkflow } from 'perdure'

const GRACE = '20s'
const ROUTES = ['/healthz', '/readyz', '/metrics']

const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { charge: activity(async ({ input }: { input: number }) => `charged ${input}`) },
  *run({ charge }, cents: number) {
    return yield* charge(cents)
  },
})

const {
  PERDURE_PATH,
  REPLICA_URL,
  NATS_URL,
  NATS_CREDS,
  REPLICAS = '1',
  SHARDS = '16',
  HOST = '127.0.0.1',
  PORT = '9464',
} = process.env

const runtime = await createRuntime({
  actors: [order],
  path: PERDURE_PATH,
  metrics: true,
  litestream: REPLICA_URL ? { replica: REPLICA_URL } : undefined,
  cluster: NATS_URL
    ? { servers: NATS_URL, credentialsFile: NATS_CREDS, replicas: Number(REPLICAS), shards: Number(SHARDS) }
    : undefined,
  onFailed: () => process.exit(1), // the supervisor starts a new process
})

const server = createServer((request, response) => {
  if (ROUTES.includes(request.url ?? '')) runtime.handler(request, response)
  else response.writeHead(404).end()
}).listen(Number(PORT), HOST, () => console.log(`http://${HOST}:${(server.address() as AddressInfo).port}`))

process.once('SIGTERM', async () => {
  await runtime.stop({ graceMs: GRACE })
  server.close()
})
