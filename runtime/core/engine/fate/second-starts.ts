/**
 * Refuses a second start from outside that has another input. It would otherwise be acknowledged, although it has no
 * effect. A start that is repeated under its id is answered as a duplicate before this check.
 */

import { PerdureError, usedKeyAdvice } from '#actors/errors/errors.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { Command, StartCommand } from '#actors/model/command.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import { entryFrom } from '../step/history/history.ts'
import { parseCommand } from '../step/parse-command.ts'
import { hasSameContent, isHashOf } from '../step/recent-commands.ts'
import type { StepResult } from '../step/step-result.ts'

/** Returns the refusal, if there is one, of a start whose actor exists already. */
export function refuseIfOtherInput(
  open: OpenCommit,
  actor: ActorInstance | undefined,
  command: Command,
): StepResult | undefined {
  if (actor === undefined || command.kind !== 'start' || command.sender !== undefined) return undefined
  // The clients of built-in actors repeat their starts.
  if (isBuiltIn(command.target) || !hasOtherInput(open, actor, command)) return undefined
  const { address: actorId, status } = actor.record
  const message = `${actorId} was already started with another input (status '${status}'): ${usedKeyAdvice(status)}`
  return {
    kind: 'refused',
    error: new PerdureError('AlreadyExists', message, { actorId, details: { status } }),
  }
}

/**
 * Whether the start has another input than the one that created the actor. Returns false if the first input is not
 * known, as for a fork or a pruned history.
 */
function hasOtherInput(open: OpenCommit, { record, binding }: ActorInstance, command: StartCommand): boolean {
  const { address, incarnation, seq, recent } = record
  // The record may still have the hash of the start that created the actor, whose position is the `incarnation`.
  const remembered = recent.find(({ created, position }) => created && position === incarnation)?.payload
  if (isHashOf(remembered, command)) return false
  // Otherwise the start's entry decides. If the history lacks that entry, a remembered hash that differs is the only
  // evidence.
  const { journal, limits } = open.options
  const first = journal && entryFrom(journal, address, incarnation, seq)
  if (first?.position !== incarnation || first.command.kind !== 'start') return remembered !== undefined
  if (hasSameContent(first.command, command)) return false
  try {
    // The entry has the input as its schema returned it.
    const parsed = parseCommand(command, binding, first, limits)
    return !hasSameContent({ ...command, input: first.command.input }, parsed)
  } catch {
    return true
  }
}
