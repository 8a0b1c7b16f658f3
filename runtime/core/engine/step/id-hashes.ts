/**
 * A cache of hashes of the command ids in a record. Nearly every id is new. Comparing it with 64 strings that are
 * scattered over the heap would take a quarter of a command's time, while their hashes are in one array.
 */

import { codeAt } from '#actors/codec/plain-writer.ts'
import type { RecentCommand } from '#actors/model/record.ts'

type Commands = readonly RecentCommand[]

/** Only the newest list of an actor has hashes. */
const hashesByList = new WeakMap<Commands, number[]>()

/** Whether one of the commands may have this id. Only a false answer is certain. */
export function mayHaveId(commands: Commands, commandId: string): boolean {
  return hashesByList.get(commands)?.includes(hashOf(commandId)) ?? true
}

/**
 * Moves the cached hashes from an actor's previous list of ids to its new one.
 * @param newer the end of `older`, followed by one command
 */
export function moveIdHashes(older: Commands, newer: Commands): void {
  const hashes = hashesByList.get(older) ?? older.map(({ commandId }) => hashOf(commandId))
  hashesByList.delete(older)
  hashes.push(hashOf(newer.at(-1)!.commandId))
  hashes.splice(0, hashes.length - newer.length)
  hashesByList.set(newer, hashes)
}

/** Returns a hash of 30 bits, which V8 stores as a small integer. */
function hashOf(id: string): number {
  let hash = 0
  for (let index = 0; index < id.length; index++) hash = Math.imul(hash ^ codeAt(id, index), 0x5bd1e995)
  return hash >>> 2
}
