/** Worker thread that packs and unpacks images. Each result carries the number of its task. */
import { parentPort } from 'node:worker_threads'
import { journalFiles } from '../files/directory.js'
import { answerOf } from '../threads/result.js'
import type { CheckpointResult, CheckpointTask } from './checkpoint-files.js'
import { makeCheckpoint } from './make-checkpoint.js'
import { openCheckpoint } from './open-checkpoint.js'

parentPort?.on('message', async ({ number, ...task }: CheckpointTask) => {
  const answer =
    task.kind === 'make'
      ? await answerOf(task.file, () => makeCheckpoint(task))
      : await answerOf(journalFiles(task.to).journal, async () => {
          await openCheckpoint(task)
          return undefined
        })
  parentPort?.postMessage({ number, ...answer } satisfies CheckpointResult)
})
