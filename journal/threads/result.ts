/** Results and errors in a form that can be posted between threads. Structured cloning loses an error's class and fields. */
import { SetupError, type SetupErrorCode } from '#actors/errors/errors.ts'
import { translated } from '../files/database.ts'
import { haltIfTerminating } from './termination.ts'

export interface Failure {
  /** Set for a `SetupError`. */
  readonly code?: SetupErrorCode
  readonly details?: Readonly<Record<string, unknown>>
  readonly message: string
  readonly stack?: string | undefined
}

export type JobResult<Done> = { readonly done: Done } | { readonly failure: Failure }

/** @param file the file to which disk errors are attributed. */
export function failureOf(thrown: unknown, file: string): Failure {
  const error = translated(thrown, file)
  if (error instanceof SetupError) return { code: error.code, message: error.message, details: error.details }
  return error instanceof Error ? { message: error.message, stack: error.stack } : { message: String(error) }
}

/** @param job names what has failed, in the message of an error that is no `SetupError`. */
export function errorOf({ code, details, message, stack }: Failure, job?: string): Error {
  if (code !== undefined) return new SetupError(code, message, details)
  if (job !== undefined) return new Error(`${job} failed: ${stack ?? message}`)
  const error = new Error(message)
  if (stack !== undefined) error.stack = stack
  return error
}

export async function jobResultOf<Done>(file: string, work: () => Promise<Done>): Promise<JobResult<Done>> {
  try {
    return { done: await work() }
  } catch (error) {
    return { failure: failureOf(error, file) }
  } finally {
    haltIfTerminating()
  }
}
