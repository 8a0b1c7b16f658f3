/** Decides whether a command starts a new actor at the address of one that has ended. */
import { typeOf } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { ActorRecord } from '../../../actors/record.js'
import type { ActorInstance } from './actor-instance.js'
import type { StepDeps } from './application.js'

/** By the `reopen` option of the newest definition. */
export function mayReopen({ address, status, child }: ActorRecord, { bindings, format }: StepDeps): boolean {
  if (status === 'active' || child !== undefined || format < 4) return false
  const { reopen } = bindings.current(typeOf(address))
  return reopen === 'ended' || (reopen === 'failed' && status !== 'done')
}

/**
 * An ended actor whose version is no longer registered, if the command replaces it. The instance has no state: the start of its
 * successor reads only the record.
 */
export function replacedBy(
  command: Command,
  record: ActorRecord | undefined,
  deps: StepDeps,
): ActorInstance | undefined {
  const { bindings } = deps
  const type = typeOf(command.target)
  if (record === undefined || record.status === 'active') return undefined
  if (!bindings.has(type) || bindings.hasVersion(type, record.version)) return undefined
  if (record.recent.some(({ commandId }) => commandId === command.commandId)) return undefined
  const isSpawn = command.kind === 'operator' && command.order.type === 'spawn'
  const isStart = command.kind === 'start' || (command.kind === 'message' && command.start !== undefined)
  if (!isSpawn && !(isStart && mayReopen(record, deps))) return undefined
  const binding = bindings.find(type, bindings.current(type).version, [], record.address)
  return { record, state: undefined, binding, weight: 0 }
}
