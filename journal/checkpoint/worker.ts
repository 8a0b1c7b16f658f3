/** Worker thread that packs and unpacks checkpoints. Each result carries the number of its task. */
import { parentPort } from 'node:worker_threads'
import { journalFiles } from '../files/directory.js'
import { taskResultOf } from '../threads/result.js'
import type { CheckpointResult, CheckpointTask } from './checkpoint-files.js'
import { makeCheckpoint } from './make-checkpoint.js'
import { openCheckpoint } from './open-checkpoint.js'

parentPort?.on('message', async ({ number, ...task }: CheckpointTask) => {
  const result =
    task.kind === 'make'
      ? await taskResultOf(task.file, () => makeCheckpoint(task))
      : await taskResultOf(journalFiles(task.to).journal, async () => {
          await openCheckpoint(task)
          return undefined
        })
  parentPort?.postMessage({ number, ...result } satisfies CheckpointResult)
})
