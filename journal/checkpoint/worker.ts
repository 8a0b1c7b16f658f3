/** Worker thread that packs and unpacks checkpoints. Each result carries the number of its job. */
import { parentPort } from 'node:worker_threads'
import { journalFiles } from '../files/directory.ts'
import { jobResultOf } from '../threads/result.ts'
import type { CheckpointJob, CheckpointResult } from './checkpoint-files.ts'
import { makeCheckpoint } from './make-checkpoint.ts'
import { openCheckpoint } from './open-checkpoint.ts'

parentPort?.on('message', async ({ number, ...job }: CheckpointJob) => {
  const result =
    job.kind === 'make'
      ? await jobResultOf(job.file, () => makeCheckpoint(job))
      : await jobResultOf(journalFiles(job.to).journal, async () => {
          await openCheckpoint(job)
          return undefined
        })
  parentPort?.postMessage({ number, ...result } satisfies CheckpointResult)
})
