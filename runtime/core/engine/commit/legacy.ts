/** Commands as they are stored while a member of the cluster reads only an earlier format. */

import type { Command } from '../../../../actors/model/command.js'

/** Before `FORMAT_OF.audit`. */
export function withoutCaller(command: Command): Command {
  if (command.caller === undefined) return command
  const { caller: _, ...rest } = command
  return rest
}
