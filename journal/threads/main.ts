/** Entry point of all journal threads: loads the module for the thread's role. */
import { workerData } from 'node:worker_threads'
import { openDatabase } from '../files/database.ts'
import type { CopierJob } from '../sqlite/writer/wal-copier.ts'
import type { ThreadData } from './start-thread.ts'
import { setTerminationLock, setTerminationProbe, uninterrupted } from './termination.ts'

const { role, job, lock } = workerData as ThreadData

const roles = {
  write: () => import('../sqlite/writer/thread.ts'),
  wal: async () => (await import('../sqlite/writer/wal-copier.ts')).copyWhenAsked(job as CopierJob),
  checkpoint: () => import('../checkpoint/worker.ts'),
  copy: () => import('../backup/worker.ts'),
}

setTerminationLock(lock)
try {
  // The first connection loads the native module.
  uninterrupted(() => setTerminationProbe(openDatabase(':memory:', {})))
} catch {
  // The role gets the same error, and reports it.
}
void roles[role]()
