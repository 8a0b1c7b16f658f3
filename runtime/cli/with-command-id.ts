/**
 * Runs a command under an id that is generated here unless the user gave one. If the runtime stops before it replies, the
 * command can be repeated with this id without being applied twice.
 */
import { PerdureError } from '../../actors/errors.js'
import { ConnectionLostError, SilentError } from '../api/control/connection-errors.js'
import { mintCommandId } from '../command-id.js'

/** @throws PerdureError that contains the id, if the command may have been applied. */
export async function withCommandId<Result>(
  given: string | undefined,
  work: (id: string) => Promise<Result>,
): Promise<Result> {
  const id = given ?? mintCommandId()
  try {
    return await work(id)
  } catch (error) {
    if (!isOpen(error) || error.message.includes(id)) throw error
    const { code, retryable, actorId, details, message } = error
    throw new PerdureError(code, `${message}: --id ${id}`, {
      retryable,
      actorId,
      details: { ...details, commandId: id },
    })
  }
}

function isOpen(error: unknown): error is PerdureError {
  if (error instanceof ConnectionLostError || error instanceof SilentError) return true
  return error instanceof PerdureError && error.code === 'Timeout'
}
