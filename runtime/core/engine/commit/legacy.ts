/** Commands as they are stored while a member of the cluster reads only an earlier format. */

import type { Command } from '#actors/model/command.js'

/** Removes the caller, which formats before `FORMAT_OF.audit` do not store. */
export function withoutCaller(command: Command): Command {
  if (command.caller === undefined) return command
  const { caller: _, ...rest } = command
  return rest
}
