/** Generates ids for commands whose sender gave none, in local and remote clients. */
import { randomUUID } from 'node:crypto'
import { markedId } from '#actors/model/command-id.js'

/** Unique across processes. For a client that may send a command again. */
export function mintCommandId(): string {
  return markedId(randomUUID(), 'resent')
}

/** For a runtime that puts commands into its own inbox, and so never sends one again. */
export function mintLocalCommandId(): string {
  return markedId(randomUUID(), 'local')
}

/** For a person who may repeat the command with this id much later. It counts as a caller's. */
export function mintLastingId(): string {
  return randomUUID()
}
