/**
 * A member whose `charge` activities hang. It prints each attempt that begins, and runs until it is killed. Argument:
 * the runtime's options as JSON.
 */
import { createRuntime } from '#runtime/index.ts'
import { ledger, watchedOrder } from './engine-watched.ts'

const order = watchedOrder(async attempt => {
  process.stdout.write(`charging ${attempt}\n`)
  await new Promise(() => {})
})
await createRuntime({ actors: [order, ledger], control: false, ...JSON.parse(process.argv[2] ?? '{}') })
process.stdout.write('ready\n')
