/** Places and approves an order over NATS, with Perdure's client. */
import { connect } from 'perdure'
import { order } from './order.ts'

const servers = process.env.NATS_URL ?? 'nats://127.0.0.1:4222'
const key = process.argv[2] ?? `o-${Temporal.Now.instant().epochMilliseconds}`

await using client = await connect({ actors: [order], servers })
const handle = client.actor(order, key)

await handle.start({ product: 'tea', cents: 900 }, { until: 'approval' })
const { snapshot } = await handle.ask(
  { type: 'APPROVE', by: 'ann' },
  { id: 'approval', until: 'done' },
)
console.log(`Order ${key} is ${snapshot.value}.`)
