/** Entry point of all journal threads: loads the module for the thread's job. */
import { workerData } from 'node:worker_threads'
import type { CopierTask } from '../sqlite/writer/wal-copier.js'
import { loadSqlite } from './sqlite-loading.js'
import type { ThreadData } from './start-thread.js'

const { job, task, loading } = workerData as ThreadData

const jobs = {
  write: () => import('../sqlite/writer/thread.js'),
  wal: async () => (await import('../sqlite/writer/wal-copier.js')).copyWhenAsked(task as CopierTask),
  checkpoint: () => import('../checkpoint/worker.js'),
  copy: () => import('../backup/worker.js'),
}

if (loadSqlite(loading)) void jobs[job]()
