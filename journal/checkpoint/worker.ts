/** Worker thread that packs and unpacks checkpoints. Each result carries the number of its job. */
import { parentPort } from 'node:worker_threads'
import { journalFiles } from '../files/directory.js'
import { jobResultOf } from '../threads/result.js'
import type { CheckpointJob, CheckpointResult } from './checkpoint-files.js'
import { makeCheckpoint } from './make-checkpoint.js'
import { openCheckpoint } from './open-checkpoint.js'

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
