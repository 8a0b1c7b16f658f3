/** A cluster member with payouts, which serves the console and prints its port. Argument: its options as JSON. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pino } from 'pino'
import { createRuntime } from '#runtime/index.ts'
import { payout } from '../paused-payouts.ts'

const runtime = await createRuntime({
  actors: [payout],
  authorize: () => true,
  logger: pino({ level: 'silent' }),
  ...JSON.parse(process.argv[2]!),
})
const server = createServer(runtime.console).listen(0, '127.0.0.1', () => {
  process.stdout.write(`${(server.address() as AddressInfo).port}\n`)
})
