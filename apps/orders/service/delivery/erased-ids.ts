/** Recognizes the commands that the runtime refuses because their actor was erased or deleted. */
import { PerdureError } from 'perdure'

interface CommandOptions {
  readonly id?: string
}

export function isOfRemovedActor(error: unknown): boolean {
  return error instanceof PerdureError && error.details?.isRemoved === true
}

/**
 * Calls `send`, and derives another command id if the runtime refuses this one as a repeat for an erased actor. The
 * derived id is the same for each repeat of the message, so the new actor still recognizes repeats and conflicts.
 *
 * A claim that has got a 503 during an erasure was erased with its actor, so its repeat must take effect.
 */
export async function withUnerasedId<Result>(
  options: CommandOptions,
  send: (options: CommandOptions) => Promise<Result>,
): Promise<Result> {
  try {
    return await send(options)
  } catch (error) {
    if (!isOfRemovedActor(error)) throw error
    return await withUnerasedId({ id: `${options.id}+` }, send)
  }
}
