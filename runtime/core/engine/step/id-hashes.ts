/**
 * A cache of hashes of the command ids in a record. Nearly every id is new. Comparing it with 64 strings that are scattered over the
 * heap would take a quarter of a command's time, while their hashes are in one array.
 */

import { codeAt } from '#actors/codec/plain-writer.js'
import type { RecentCommand } from '#actors/model/record.js'

type Commands = readonly RecentCommand[]

/** Only the newest list of an actor has hashes. */
const hashesByList = new WeakMap<Commands, number[]>()

/** False only if none of the commands has this id. */
export function mayHaveId(commands: Commands, commandId: string): boolean {
  return hashesByList.get(commands)?.includes(hashOf(commandId)) ?? true
}

/** @param newer the end of `older`, followed by one command */
export function moveIdHashes(older: Commands, newer: Commands): void {
  const hashes = hashesByList.get(older) ?? older.map(({ commandId }) => hashOf(commandId))
  hashesByList.delete(older)
  hashes.push(hashOf(newer.at(-1)!.commandId))
  hashes.splice(0, hashes.length - newer.length)
  hashesByList.set(newer, hashes)
}

/** Has 30 bits, which V8 stores as a small integer. */
function hashOf(id: string): number {
  let hash = 0
  for (let index = 0; index < id.length; index++) hash = Math.imul(hash ^ codeAt(id, index), 0x5bd1e995)
  return hash >>> 2
}
