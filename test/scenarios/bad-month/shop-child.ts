/**
 * A process of the shop. It calls the providers and gets the date through lines of JSON on its standard streams.
 *
 * The test moves only the date, by which commands are stamped, and timers and retries become due. Leases and the timeouts of requests
 * stay in real time, as the NATS server does.
 */
import { createInterface } from 'node:readline'
import { engineClock, SystemClock } from '#runtime/core/util/system-clock.ts'
import { createRuntime, type RuntimeOptions } from '#runtime/index.ts'
import { type Build, checkoutOf, type Provider, sagaCheckoutOf, visitor } from './checkout.ts'

export interface Setting {
  readonly build: Build
  readonly aheadMs: number
  readonly options: Omit<RuntimeOptions, 'actors'>
}

export type Response = { receipt?: string | undefined; error?: string }
export type ToChild = { aheadMs: number } | { scrape: true } | ({ id: number } & Response)

const setting: Setting = JSON.parse(process.argv[2]!)
let { aheadMs } = setting

class ShiftedClock extends SystemClock {
  override now(): number {
    return super.now() + aheadMs
  }
}

const print = (message: object) => process.stdout.write(`${JSON.stringify(message)}\n`)
const callers: ((response: Response) => void)[] = []

createInterface({ input: process.stdin }).on('line', line => {
  const message: ToChild = JSON.parse(line)
  if ('id' in message) return callers[message.id]!(message)
  if ('scrape' in message) return void runtime.metrics().then(metrics => print({ metrics }))
  aheadMs = message.aheadMs
  print({ aheadMs })
})

const provider: Provider = async call => {
  const { receipt, error } = await new Promise<Response>(resolve =>
    print({ id: callers.push(resolve) - 1, call }),
  )
  // The class that `fetch` throws in an outage, which must not be taken for a bug.
  if (error !== undefined) throw new TypeError(error)
  return receipt
}
const checkout = setting.build === 'saga' ? sagaCheckoutOf(provider) : checkoutOf(setting.build, provider)

const logger = { warn() {}, error() {} }
const options = { ...setting.options, [engineClock]: new ShiftedClock() }
const runtime = await createRuntime({ ...options, actors: [checkout, visitor], logger })
process.on('SIGTERM', () => void runtime.stop().then(() => process.exit()))
print({ aheadMs })
