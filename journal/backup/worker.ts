/** The thread that a backup, a restore or the copy for a compaction is done in: one task, one answer, then it ends. */

import { parentPort, workerData } from 'node:worker_threads'
import { type CompactTask, makeCopy } from '../compaction/compact-copy.js'
import { answerOf } from '../threads/answer.js'
import type { ThreadData } from '../threads/start-thread.js'
import { runTask, type Task } from './tasks.js'

const task = (workerData as ThreadData).task as Task | CompactTask
// What may fail for want of room is what is written.
void answerOf(task.to, async () => (task.kind === 'compact' ? makeCopy(task) : runTask(task))).then(answer =>
  parentPort?.postMessage(answer),
)
