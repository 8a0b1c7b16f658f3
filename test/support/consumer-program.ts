/** A consumer of the group `readers` that prints its first event and never acknowledges it. Its argument says where to connect. */
import { connect } from '#runtime/index.ts'
import { newsroom } from './newsroom.ts'
import { testLimits } from './timeouts.ts'

const client = await connect({ ...JSON.parse(process.argv[2]!), actors: [newsroom], limits: testLimits })
const group = await client.consumerGroup('readers', newsroom, { events: ['story'] })
group.consume(
  ({ idempotencyKey }) => {
    console.log(idempotencyKey)
    return new Promise(() => {})
  },
  { leaseMs: 300 },
)
