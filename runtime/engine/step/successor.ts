/**
 * A parent may start a child at the address of one that still runs its clean-up. The new child starts when the old one has
 * ended. Until then the record of the old one holds the order that starts it, and the messages for it.
 */
import type { Command, InvocationToken } from '../../../actors/command.js'
import { isInstance } from '../../../actors/instance.js'
import type { ActorRecord } from '../../../actors/record.js'

/** Whether the command is for the child that follows this one at its address. */
export function isForSuccessor(record: ActorRecord, command: Command): boolean {
  if (record.child === undefined || record.status !== 'active') return false
  if (command.kind === 'operator') return command.order.type === 'spawn'
  const instance = command.kind === 'message' ? command.instance : undefined
  return record.successor !== undefined && instance !== undefined && !isInstance(record, instance)
}

/** The invocation of the child that waits to be started. */
export function successorToken({
  successor,
}: {
  readonly successor?: readonly Command[] | undefined
}): InvocationToken | undefined {
  const spawn = successor?.[0]
  return spawn?.kind === 'operator' && spawn.order.type === 'spawn' ? spawn.order.token : undefined
}
