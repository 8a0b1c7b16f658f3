/** Reads what an actor was started with. */
import type { Command } from '#actors/model/command.ts'
import { call } from './client.ts'
import { type Incarnated, type Query, usePastOf } from './queries.ts'

/**
 * Loads the input with which an actor was started, and who started it. The data is undefined for a fork, and if the
 * beginning of the history is no longer kept.
 */
export function useStartOf(
  actor: Incarnated,
): Query<{ readonly input: unknown; readonly caller: Command['caller'] } | undefined> {
  const load = async (signal: AbortSignal) => {
    const [first] = await call('history', { address: actor.id, limit: 1 }, signal)
    if (first === undefined) return undefined
    const { command } = first
    // An actor is started by a command `start`, or by an event that carries a `start` and became its first entry.
    const start =
      command.kind === 'start'
        ? command
        : command.kind === 'message' && first.seq === 1
          ? command.start
          : undefined
    return start && { input: start.input, caller: command.caller }
  }
  return usePastOf(actor, 'start', load)
}
