/**
 * How the journal's index keeps the command ids of a root actor that was deleted or erased. Neither the actor's key nor
 * an id may stay readable after an erasure, so a row has only hashes:
 * - Its address has the hash that decides the actor's shard, so that a restore can distribute the rows anew.
 * - Its id is a digest of the actor's address and the command's id.
 */

import { digest } from '../codec/digest.ts'
import { type Address, hashOfRoot } from './address.ts'
import type { IndexedId } from './command-id.ts'

const PREFIX = 'perdure:removed/'

/** The id of the row that says that its address has other rows. It expires with the last of them. */
export const ANY_REMOVED_ID = 'any'

/** Takes the place of a command id's hash in the row that reserves a root's key. */
export const RESERVED_KEY = 'key'

/** A command id in the form in which it can be read from every part of the index. */
export interface HashedId {
  /** The digest of the id. */
  readonly hash: string
  readonly expiresAt: number
}

/** Returns the address of the rows for a root. A few roots may share one. */
export function removedIdsAddress(root: Address): Address {
  return PREFIX + hashOfRoot(root)
}

export function removedId(root: Address, hash: string): string {
  return digest([root, hash])
}

/**
 * A row has no outcome, since a repeat is refused.
 * @param incarnation that of an actor which still exists, and to which the row does not apply
 */
export function removedIdRow(
  root: Address,
  commandId: string,
  expiresAt: number,
  incarnation = 0,
): IndexedId {
  const command = { commandId, payload: '', seq: 0, position: incarnation, at: 0, handled: false }
  return { address: removedIdsAddress(root), command, expiresAt }
}

export function isOfRemovedIds(address: Address): boolean {
  return address.startsWith(PREFIX)
}

/** Returns the hash that decides the shard of a row of the index, whether its actor exists or not. */
export function shardHashOfRow(address: Address): number {
  return isOfRemovedIds(address) ? Number(address.slice(PREFIX.length)) : hashOfRoot(address)
}
