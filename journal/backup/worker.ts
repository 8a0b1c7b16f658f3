/** Worker thread for a backup, a restore, a compaction's copy or a user's query: runs one job, posts the result and exits. */

import { getPriority, platform, setPriority } from 'node:os'
import { parentPort, workerData } from 'node:worker_threads'
import { type CompactJob, makeCopy } from '../compaction/compact-copy.ts'
import { runSql, type SqlJob } from '../sqlite/query/sql-job.ts'
import { jobResultOf } from '../threads/result.ts'
import type { ThreadData } from '../threads/start-thread.ts'
import { type BackupJob, runBackupJob } from './jobs.ts'

/** Commands get the CPU first, but a copy still advances on a busy machine. */
const NICER_BY = 5
const NICE_MAX = 19

try {
  // Only on Linux does the priority belong to the thread; elsewhere it is that of the whole process.
  if (platform() === 'linux') setPriority(Math.min(NICE_MAX, getPriority() + NICER_BY))
} catch {
  // A sandbox may forbid it.
}

function run(job: BackupJob | CompactJob | SqlJob): Promise<unknown> {
  if (job.kind === 'sql') return jobResultOf(job.directory, async () => runSql(job))
  // Disk errors are attributed to the target, since only that can run out of space.
  return jobResultOf(job.to, async () => (job.kind === 'compact' ? makeCopy(job) : runBackupJob(job)))
}

void run((workerData as ThreadData).job as Parameters<typeof run>[0]).then(result =>
  parentPort?.postMessage(result),
)
