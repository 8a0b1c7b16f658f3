/**
 * A web service on a shared data directory: `shared-service.ts PATH IF_HELD VERSION [WORKERS]`. With workers it is a `node:cluster`, in which
 * each has a port of its own. Prints the ports as one line.
 */
import cluster from 'node:cluster'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import {
  type ActivityArguments,
  type AnyDefinition,
  activity,
  createRuntime,
  defineMachine,
  defineWorkflow,
} from '#runtime/index.ts'
import { counterMachine } from './engine-counter.ts'
import { testLimits } from './timeouts.ts'

const [path, ifHeld, version, workers] = process.argv.slice(2) as [string, 'take' | 'share', string, string?]

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
const charge = activity(async ({ input }: ActivityArguments<number>) => input)
const orderOf = (version: string, previous: AnyDefinition[] = []) =>
  defineWorkflow({
    type: 'order',
    version,
    previous,
    actors: { charge },
    *run({ charge }, cents: number) {
      return yield* charge(cents)
    },
  })
const order = version === '1' ? orderOf('1') : orderOf(version, [orderOf('1')])

async function serve(): Promise<number> {
  const runtime = await createRuntime({
    authorize: () => true,
    actors: [counter, order],
    path,
    ifHeld,
    limits: testLimits,
  })
  const server = createServer(async (request, response) => {
    const [, key] = /^\/orders\/(.+)/.exec(request.url!) ?? []
    if (key === undefined) return runtime.handler(request, response)
    try {
      const handle = runtime.actor(order, key)
      await handle.start(900)
      response.end(JSON.stringify(await handle.output()))
    } catch (error) {
      response.writeHead(500).end(String(error))
    }
  })
  await once(server.listen({ port: 0, host: '127.0.0.1', exclusive: true }), 'listening')
  process.once('SIGTERM', () => server.close(() => runtime.stop()))
  return (server.address() as AddressInfo).port
}

if (workers === undefined) console.log(await serve())
else if (cluster.isWorker) process.send!(await serve())
else {
  const started = Array.from({ length: Number(workers) }, async () => {
    const worker = cluster.fork()
    const [port] = await once(worker, 'message')
    return { port, pid: worker.process.pid }
  })
  console.log(JSON.stringify(await Promise.all(started)))
}
