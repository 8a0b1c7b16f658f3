/** A member that hosts the bookings of early-stories.ts. Argument: `{ directory, cluster }` as JSON. */
import { join } from 'node:path'
import { createRuntime } from '#runtime/index.ts'
import { bookingIn } from './early-stories.ts'

const { directory, cluster } = JSON.parse(process.argv[2]!)
const logger = { warn() {}, error() {} }
await createRuntime({
  actors: [bookingIn(directory)],
  path: join(directory, cluster.member),
  cluster,
  logger,
})
process.stdout.write('ready\n')
