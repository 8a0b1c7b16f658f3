/** The worker of labels.ts, as a program. */
import { createWorker } from '#runtime/index.js'
import { print } from './labels.js'

await createWorker({
  servers: process.env.NATS_URL!,
  name: 'labels',
  queue: 'printers',
  activities: { print },
})
console.log('the worker has started')
