/** Worker thread that packs and unpacks images. Each result carries the number of its task. */
import { parentPort } from 'node:worker_threads'
import { journalFiles } from '../files/directory.js'
import { answerOf } from '../threads/result.js'
import type { ImageAnswer, ImageTask } from './checkpoint-files.js'
import { makeImage } from './make-checkpoint.js'
import { openImage } from './open-checkpoint.js'

parentPort?.on('message', async ({ number, ...task }: ImageTask) => {
  const answer =
    task.kind === 'make'
      ? await answerOf(task.file, () => makeImage(task))
      : await answerOf(journalFiles(task.to).journal, async () => {
          await openImage(task)
          return undefined
        })
  parentPort?.postMessage({ number, ...answer } satisfies ImageAnswer)
})
