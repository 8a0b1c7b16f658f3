/** The client of the cluster bench, in a process of its own. Argument: a `ClientSetting` as JSON. */
import { connect } from '#runtime/index.ts'
import { Clients } from '../clients.ts'
import { order, orderOf } from '../order-machine.ts'
import { Latencies } from '../statistics.ts'
import { answering } from './answering.ts'

export interface ClientSetting {
  readonly servers: string
  /** Orders in flight at once. */
  readonly orders: number
  readonly shards: number
}

export interface ClientSample {
  readonly finished: number
  readonly inFlight: number
  /** Latencies since the last `reset`: of DELIVERED, and from start until `underway`. */
  readonly p50Ms: number
  readonly p99Ms: number
  readonly underwayP50Ms: number
}

const { servers, orders } = JSON.parse(process.argv[2] ?? '{}') as ClientSetting
// Each awaited order needs a subscription.
const client = await connect({ actors: [order], servers, limits: { remoteStreamsMax: 2 * orders } })
const latencies = new Latencies()
const underway = new Latencies()
/** Beyond the orders with which the cluster may have been filled. */
const FIRST_ORDER = 2 ** 30
const clients = new Clients(client, latencies, n => orderOf(FIRST_ORDER + n), underway)
let driven = Promise.resolve()

answering({
  begin: () => {
    driven = clients.closed(orders)
  },
  reset: () => {
    latencies.reset()
    underway.reset()
  },
  sample: (): ClientSample => {
    const { finished, inFlight } = clients
    return {
      finished,
      inFlight,
      p50Ms: latencies.percentile(50),
      p99Ms: latencies.percentile(99),
      underwayP50Ms: underway.percentile(50),
    }
  },
  end: async () => {
    clients.end()
    await driven
    await client[Symbol.asyncDispose]()
    process.nextTick(() => process.disconnect?.())
  },
})
