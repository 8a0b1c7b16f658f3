/** Entry point of all journal threads: loads the module for the thread's role. */
import { workerData } from 'node:worker_threads'
import { openDatabase } from '../files/database.js'
import type { CopierJob } from '../sqlite/writer/wal-copier.js'
import type { ThreadData } from './start-thread.js'
import { setTerminationLock, setTerminationProbe, uninterrupted } from './termination.js'

const { role, job, lock } = workerData as ThreadData

const roles = {
  write: () => import('../sqlite/writer/thread.js'),
  wal: async () => (await import('../sqlite/writer/wal-copier.js')).copyWhenAsked(job as CopierJob),
  checkpoint: () => import('../checkpoint/worker.js'),
  copy: () => import('../backup/worker.js'),
}

setTerminationLock(lock)
try {
  // The first connection loads the native module.
  uninterrupted(() => setTerminationProbe(openDatabase(':memory:', {})))
} catch {
  // The role gets the same error, and reports it.
}
void roles[role]()
