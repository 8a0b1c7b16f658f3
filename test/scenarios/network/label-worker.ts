/** The worker of labels.ts, as a program. */
import { clusterOptionsOf } from '#cluster/index.js'
import { createWorker } from '#runtime/index.js'
import { print } from './labels.js'

await createWorker({
  ...clusterOptionsOf(process.env)!,
  name: 'labels',
  queue: 'printers',
  activities: { print },
})
console.log('the worker has started')
