/** Runs one task in a new worker thread. */
import { type Answer, outcomeOf } from './answer.js'
import { startThread, type ThreadData } from './start-thread.js'

/**
 * @param job a job that posts exactly one answer.
 * @param what names the task in error messages.
 * @throws the task's `SetupError`, or the signal's reason. The thread has stopped writing by then.
 */
export async function inWorker<Done>(
  job: ThreadData['job'],
  task: unknown,
  what: string,
  signal?: AbortSignal,
): Promise<Done> {
  const worker = startThread({ job, task })
  let stop = () => {}
  try {
    return await new Promise<Done>((resolve, reject) => {
      stop = () => reject(signal?.reason)
      signal?.addEventListener('abort', stop)
      worker.once('message', (answer: Answer<Done>) => {
        const outcome = outcomeOf(answer, what)
        if ('error' in outcome) reject(outcome.error)
        else resolve(outcome.done)
      })
      worker.once('error', reject)
      worker.once('exit', code => reject(new Error(`the thread of ${what} ended with ${code}`)))
    })
  } catch (error) {
    // Wait for the exit, so that the caller can safely remove partial output.
    await worker.terminate()
    throw error
  } finally {
    signal?.removeEventListener('abort', stop)
    void worker.terminate()
  }
}
