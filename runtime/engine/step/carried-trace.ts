/**
 * Passes a trace context from a step to the commands and records that it causes. Without one, no field is stored and
 * no object is allocated.
 */

import type { Command } from '../../../actors/model/command.js'
import { withoutBaggage } from '../../../actors/model/trace-context.js'

const NONE: Carried = {}

interface Carried {
  readonly trace?: string
}

export function carried(trace: string | undefined): Carried {
  return trace === undefined ? NONE : { trace }
}

/** The command with its trace context replaced. */
export function withTrace(command: Command, carried: string | undefined): Command {
  const { trace: _, ...rest } = command
  return carried === undefined ? rest : { ...rest, trace: carried }
}

export function droppingBaggage(command: Command): Command {
  const { trace } = command
  return trace?.includes('\n') === true ? withTrace(command, withoutBaggage(trace)) : command
}
