/** The worker of labels.ts, as a program. */
import { clusterOptionsOf } from '#cluster/index.ts'
import { createWorker } from '#runtime/index.ts'
import { print } from './labels.ts'

await createWorker({
  ...clusterOptionsOf(process.env)!,
  name: 'labels',
  queue: 'printers',
  activities: { print },
})
console.log('the worker has started')
