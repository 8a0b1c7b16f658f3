/** Entry point of all journal threads: loads the module for the thread's role. */
import { workerData } from 'node:worker_threads'
import type { CopierJob } from '../sqlite/writer/wal-copier.js'
import { loadSqlite } from './sqlite-loading.js'
import type { ThreadData } from './start-thread.js'

const { role, job, loading } = workerData as ThreadData

const roles = {
  write: () => import('../sqlite/writer/thread.js'),
  wal: async () => (await import('../sqlite/writer/wal-copier.js')).copyWhenAsked(job as CopierJob),
  checkpoint: () => import('../checkpoint/worker.js'),
  copy: () => import('../backup/worker.js'),
}

if (loadSqlite(loading)) void roles[role]()
