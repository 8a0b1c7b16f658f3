/** The result or error of a worker thread's task, in a form that can be posted between threads. */
import { SetupError } from '../../actors/errors/errors.js'
import { translated } from '../files/database.js'

export type CommandOutcome<Done> =
  | { readonly done: Done }
  | { readonly refused: Pick<SetupError, 'code' | 'message' | 'details'> }
  | { readonly failed: string }

/**
 * Converts a posted answer to a result or an error.
 * @param what names the task in error messages.
 */
export function outcomeOf<Done>(
  answer: CommandOutcome<Done>,
  what: string,
): { readonly done: Done } | { readonly error: Error } {
  if ('done' in answer) return answer
  if ('failed' in answer) return { error: new Error(`${what} failed: ${answer.failed}`) }
  const { code, message, details } = answer.refused
  return { error: new SetupError(code, message, details) }
}

/**
 * Runs `work` and returns the answer to post.
 * @param place the file to which disk errors are attributed.
 */
export async function answerOf<Done>(
  place: string,
  work: () => Promise<Done>,
): Promise<CommandOutcome<Done>> {
  try {
    return { done: await work() }
  } catch (error) {
    const known = translated(error, place)
    if (known instanceof SetupError)
      return { refused: { code: known.code, message: known.message, details: known.details } }
    return { failed: error instanceof Error ? (error.stack ?? error.message) : String(error) }
  }
}
