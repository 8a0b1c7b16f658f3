/**
 * A runtime that reads the orders: `OPTIONS [SERVERS]`. At a message `SIGKILL` or `SIGSTOP` it sends itself that signal, once across all
 * processes, and soon enough that commands are in flight.
 */
import { existsSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { sourceOptions, streamSource } from '#runtime/addons/source/definition.ts'
import { createRuntime } from '#runtime/index.ts'
import { ordersSource, tally } from './source-orders.ts'

const options = JSON.parse(process.argv[2]!)
const orders = ordersSource(process.argv[3])[sourceOptions]
const source = streamSource({
  ...orders,
  route(message, to) {
    const signal = message.string()
    if (!signal.startsWith('SIG')) return orders.route(message, to)
    const note = join(options.path, '..', `signal-${message.sequence}`)
    if (existsSync(note)) return
    writeFileSync(note, '')
    setTimeout(
      () => {
        writeSync(1, `${signal}\n`)
        process.kill(process.pid, signal)
      },
      5 + (message.sequence % 40),
    )
  },
})
await createRuntime({ actors: [tally], sources: [source], logger: { warn() {}, error() {} }, ...options })
console.log('ready')
