/** Entry point of all journal threads: loads the module for the thread's job. */
import { workerData } from 'node:worker_threads'
import type { ThreadData } from './start-thread.js'

const jobs = {
  write: () => import('../sqlite/writer/thread.js'),
  checkpoint: () => import('../checkpoint/worker.js'),
  copy: () => import('../backup/worker.js'),
}

void jobs[(workerData as ThreadData).job]()
