/**
 * A worker of the queues bench, with its options as JSON in the first argument. It appends a line to `log` when an attempt
 * begins, and prints its CPU time in µs when it is ready and at SIGTERM.
 */
import { appendFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { activity, createWorker, type WorkerOptions } from '#runtime/index.ts'

const WORK_MS = 50

const { log, ...options } = JSON.parse(process.argv[2]!) as WorkerOptions & { log?: string }
const mail = activity(async ({ idempotencyKey, attempt }) => {
  if (log === undefined) return 'node'
  appendFileSync(log, `${idempotencyKey} ${attempt}\n`)
  return delay(WORK_MS, 'node')
})
const worker = await createWorker({ ...options, queue: 'mail', activities: { mail } })
printCpu()
process.once('SIGTERM', () => {
  printCpu()
  void worker.stop().then(() => process.exit(0))
})

function printCpu(): void {
  const { user, system } = process.cpuUsage()
  console.log(user + system)
}
