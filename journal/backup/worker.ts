/** Worker thread for a backup, a restore or a compaction's copy: runs one task, posts the result and exits. */

import { parentPort, workerData } from 'node:worker_threads'
import { type CompactTask, makeCopy } from '../compaction/compact-copy.js'
import { answerOf } from '../threads/answer.js'
import type { ThreadData } from '../threads/start-thread.js'
import { runTask, type Task } from './tasks.js'

const task = (workerData as ThreadData).task as Task | CompactTask
// Disk errors are attributed to the target, since only that can run out of space.
void answerOf(task.to, async () => (task.kind === 'compact' ? makeCopy(task) : runTask(task))).then(answer =>
  parentPort?.postMessage(answer),
)
