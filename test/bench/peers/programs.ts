/**
 * The programs of the peers bench, each written as its users would write it: `node programs.ts NAME JSON`. A program
 * prints one line: a server its port, any other its rate a second.
 */
import { once } from 'node:events'
import { Agent, createServer, request } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { createRequire } from 'node:module'
import type { AddressInfo, Server } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { randomBits } from '#machines/common/random.ts'
import type * as Perdure from '#runtime/index.ts'
import { inFlight } from '../in-flight.ts'
import { services } from '../services.ts'
import { stepsMachine } from './steps-machine.ts'

export interface Settings {
  /** Where the peers' packages are installed. */
  readonly peers: string
  /** A new data directory. */
  readonly path: string
  /** Multiplies the numbers of orders and jobs. */
  readonly scale: number
  readonly databaseUrl?: string
  readonly port?: number
  /** For `httpOrders`: the routes by which the server runs an order. */
  readonly api?: 'perdure' | 'restateWorkflow' | 'restateMachine'
  readonly isOverHttp?: boolean
}

export type ProgramName = keyof typeof programs

const IN_FLIGHT = 128
const CONCURRENCY = 100
/** With its default of 10, fewer commits of DBOS could share a sync. */
const DBOS_CONNECTIONS = 32
const host = '127.0.0.1'

const [name, json] = process.argv.slice(2)
const { peers, path, scale, databaseUrl, port, api, isOverHttp }: Settings = JSON.parse(json!)
const WARM_UP = Math.ceil(scale * 3_000)
const ORDERS = Math.ceil(scale * 6_000)
const JOBS = Math.ceil(scale * 20_000)
const requirePeer = createRequire(join(peers, 'package.json'))
/** The bundle, which is what users load. */
const loadPerdure = (): Promise<typeof Perdure> =>
  import(new URL('../../../dist/bundle/index.js', import.meta.url).href)

const bits = randomBits(1)
/** Scattered, as users' keys are: numbered ones would make the writes to indexes cheaper. */
const nextKey = () => [bits(), bits(), bits()].map(part => part.toString(16)).join('-')

const programs = {
  async perdureOrders() {
    const { runtime, order } = await startOrders()
    return await ordersPerSecond(async orderId => {
      const one = runtime.actor(order, orderId)
      await one.start({ orderId })
      return await one.output()
    })
  },

  async perdureServer() {
    return await listen(createServer((await startOrders()).runtime.handler))
  },

  async perdureMachineServer() {
    const { activity, createRuntime, defineMachine } = await loadPerdure()
    const order = defineMachine({ machine: stepsMachine(await import('xstate'), activity), version: '1' })
    return await listen(
      createServer((await createRuntime({ authorize: () => true, actors: [order], path })).handler),
    )
  },

  restateMachineService() {
    const restate = requirePeer('@restatedev/restate-sdk')
    const { xstate } = requirePeer('@restatedev/xstate')
    const { fromPromise } = requirePeer('@restatedev/xstate/promise')
    const order = xstate('order', stepsMachine(requirePeer('xstate'), fromPromise))
    return listen(createHttp2Server(restate.createEndpointHandler({ services: [order] })))
  },

  restateService() {
    const restate = requirePeer('@restatedev/restate-sdk')
    interface Context {
      run<T>(name: string, step: () => Promise<T>): Promise<T>
      set(name: string, value: string): void
    }
    const run = async (context: Context, { orderId }: { orderId: string }) => {
      await context.run('enrich', services.enrich)
      if ((await context.run('score', services.score)) > 0.7) return 'rejected'
      const receipt = await context.run('charge', () => services.charge(orderId))
      await context.run('notify', services.notify)
      context.set('receipt', receipt)
      return receipt
    }
    const order = restate.object({ name: 'order', handlers: { run } })
    return listen(createHttp2Server(restate.createEndpointHandler({ services: [order] })))
  },

  async dbosOrders() {
    const { DBOS } = requirePeer('@dbos-inc/dbos-sdk')
    const run = async ({ orderId }: { orderId: string }): Promise<string> => {
      await DBOS.runStep(services.enrich, { name: 'enrich' })
      if ((await DBOS.runStep(services.score, { name: 'score' })) > 0.7) return 'rejected'
      const receipt = await DBOS.runStep(() => services.charge(orderId), { name: 'charge' })
      await DBOS.runStep(services.notify, { name: 'notify' })
      return receipt
    }
    const order = DBOS.registerWorkflow(run, { name: 'order' })
    DBOS.setConfig({
      name: 'bench',
      systemDatabaseUrl: databaseUrl,
      systemDatabasePoolSize: DBOS_CONNECTIONS,
      runAdminServer: false,
      logLevel: 'error',
    })
    await DBOS.launch()
    return await ordersPerSecond(async orderId => {
      const handle = await DBOS.startWorkflow(order, { workflowID: orderId })({ orderId })
      return await handle.getResult()
    })
  },

  httpOrders() {
    const agent = new Agent({ keepAlive: true })
    const headers = { 'content-type': 'application/json' }
    const post = async (path: string, body: object) => {
      const sent = request({ host, port, agent, headers, method: 'POST', path })
      sent.end(JSON.stringify(body))
      return await text((await once(sent, 'response'))[0])
    }
    return ordersPerSecond(async orderId => {
      const input = { orderId }
      if (api === 'perdure') return await post(`/actors/order/${orderId}/start?until=done`, { input })
      if (api === 'restateWorkflow') return await post(`/order/${orderId}/run`, input)
      await post(`/order/${orderId}/create`, { input })
      return await post(`/order/${orderId}/waitFor`, { condition: 'done' })
    })
  },

  async perdureJobs() {
    const { activity, createRuntime, createWorker, defineWorkflow } = await loadPerdure()
    const work = activity(async () => 1, { queue: 'jobs' })
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      actors: { work },
      *run({ work }, n: number) {
        return yield* work(n)
      },
    })
    const ended = countdown(JOBS)
    const runtime = await createRuntime({ authorize: () => true, actors: [job], path, queues: 'elsewhere' })
    const url = isOverHttp && `http://${host}:${await listen(createServer(runtime.handler))}`
    const counted = activity(async () => ended.count(), { queue: 'jobs' })
    const worker = { queue: 'jobs', activities: { work: counted }, concurrency: CONCURRENCY }
    await createWorker(url ? { url, ...worker } : { path, ...worker })
    return await perSecond(JOBS, async () => {
      await inFlight(JOBS, IN_FLIGHT, n => runtime.actor(job, nextKey()).start(n), ignore)
      await ended.done
      // As for BullMQ, a job counts once its result is stored.
      while ((await runtime.count(job, { status: 'active' })) > 0) await new Promise(setImmediate)
    })
  },

  bullmqJobs() {
    const { Queue, Worker } = requirePeer('bullmq')
    const connection = { host, port }
    const queue = new Queue('jobs', { connection })
    const ended = countdown(JOBS)
    new Worker('jobs', async () => 1, { connection, concurrency: CONCURRENCY }).on('completed', ended.count)
    return perSecond(JOBS, async () => {
      await inFlight(JOBS, IN_FLIGHT, n => queue.add('job', { n }), ignore)
      await ended.done
    })
  },
}

console.log(await programs[name as ProgramName]())

async function startOrders() {
  const { activity, createRuntime, defineWorkflow } = await loadPerdure()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: {
      enrich: activity(services.enrich),
      score: activity(services.score),
      charge: activity(({ input }: Perdure.ActivityArguments<string>) => services.charge(input)),
      notify: activity(services.notify),
    },
    context: { customer: '', amount: 0 },
    attributes: ({ context: { customer, amount } }) => ({ customer, amount }),
    *run({ enrich, score, charge, notify, context }, input: { orderId: string }) {
      context.customer = input.orderId.slice(-4)
      context.amount = Number.parseInt(input.orderId, 16) % 500
      yield* enrich(input)
      if ((yield* score(input)) > 0.7) return 'rejected'
      const receipt = yield* charge(input.orderId)
      yield* notify(input)
      return receipt
    },
  })
  return { order, runtime: await createRuntime({ authorize: () => true, actors: [order], path }) }
}

/** @param run resolves with a text that contains the order's receipt. */
async function ordersPerSecond(run: (orderId: string) => Promise<string>): Promise<number> {
  const checked = async () => {
    const orderId = nextKey()
    const reply = await run(orderId)
    if (!reply.includes(`r-${orderId}`)) throw new Error(`expected the receipt of ${orderId}, found ${reply}`)
  }
  await inFlight(WARM_UP, IN_FLIGHT, checked, ignore)
  return await perSecond(ORDERS, () => inFlight(ORDERS, IN_FLIGHT, checked, ignore))
}

async function perSecond(count: number, work: () => Promise<void>): Promise<number> {
  const began = performance.now()
  await work()
  return (count / (performance.now() - began)) * 1000
}

function countdown(from: number) {
  let left = from
  let count = () => 0
  const done = new Promise<void>(resolve => {
    count = () => {
      if (--left === 0) resolve()
      return 1
    }
  })
  return { done, count }
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, host), 'listening')
  return (server.address() as AddressInfo).port
}

function ignore(): void {}
