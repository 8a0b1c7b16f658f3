/** Removes the fields of a command that only matter on its way to the step. */

import type { Command } from '#actors/model/command.ts'

/** Removes the fields that only steer a command during a deploy or while its shard catches up, and are not recorded. */
export function withoutDeployFields(command: Command): Command {
  if (command.heldAs === undefined && command.callerVersion === undefined && command.storedAt === undefined)
    return command
  const { heldAs: _, callerVersion: __, storedAt: ___, ...rest } = command
  return rest
}

/**
 * Returns the command as it is held or queued. Its condition is checked again when it is applied, but without the parts
 * that the wait itself may change.
 */
export function withLastingCondition(command: Command): Command {
  const { idleSince: _, quarantined: __, retrying: ___, ...onlyIf } = command.onlyIf ?? {}
  return { ...command, onlyIf }
}

/** Removes `seen`, which is checked when the command arrives, and is neither stepped nor stored. */
export function withoutSeen(command: Command): Command {
  if (command.seen === undefined) return command
  const { seen: _, ...rest } = command
  return rest
}

/** Removes `onlyIf`, which is neither stepped nor recorded. */
export function withoutCondition({ onlyIf: _, ...command }: Command): Command {
  return command
}
