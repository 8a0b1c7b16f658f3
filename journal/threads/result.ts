/** The result or error of a worker thread's task, in a form that can be posted between threads. */
import { SetupError } from '../../actors/errors/errors.js'
import { translated } from '../files/database.js'

export type TaskResult<Done> =
  | { readonly done: Done }
  | { readonly refused: Pick<SetupError, 'code' | 'message' | 'details'> }
  | { readonly failed: string }

/**
 * Converts a posted `TaskResult` to a result or an error.
 * @param what names the task in error messages.
 */
export function unwrapResult<Done>(
  result: TaskResult<Done>,
  what: string,
): { readonly done: Done } | { readonly error: Error } {
  if ('done' in result) return result
  if ('failed' in result) return { error: new Error(`${what} failed: ${result.failed}`) }
  const { code, message, details } = result.refused
  return { error: new SetupError(code, message, details) }
}

/**
 * Runs `work` and returns the result to post.
 * @param file the file to which disk errors are attributed.
 */
export async function taskResultOf<Done>(file: string, work: () => Promise<Done>): Promise<TaskResult<Done>> {
  try {
    return { done: await work() }
  } catch (error) {
    const known = translated(error, file)
    if (known instanceof SetupError)
      return { refused: { code: known.code, message: known.message, details: known.details } }
    return { failed: error instanceof Error ? (error.stack ?? error.message) : String(error) }
  }
}
