/** Makes the operations that the engine sends to an actor in that actor's own name. */
import type { Address } from '#actors/model/address.ts'
import type { Operation, OperatorCommand } from '#actors/model/command.ts'
import type { ActorRecord } from '#actors/model/record.ts'

/** The command's id consists of the actor's address and `name`. */
export function ownOperation(target: Address, name: string, order: Operation): OperatorCommand {
  return { kind: 'operator', commandId: `${target}.${name}`, sender: target, target, order }
}

/** Like `ownOperation`, with an id that also names the last entry of the record. */
export function operationAfter(
  { address, incarnation, seq }: ActorRecord,
  name: string,
  order: Operation,
): OperatorCommand {
  return ownOperation(address, `${incarnation}.${seq}.${name}`, order)
}
