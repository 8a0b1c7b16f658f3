/** Generates ids for commands whose sender gave none, in local and remote clients. */
import { randomUUID } from 'node:crypto'
import { markedId } from '#actors/model/command-id.ts'

/** Makes an id for a client that may send a command again. It is unique across processes. */
export function mintCommandId(): string {
  return markedId(randomUUID(), 'resent')
}

/** Makes an id for a runtime that puts commands into its own inbox, and so never sends one again. */
export function mintLocalCommandId(): string {
  return markedId(randomUUID(), 'local')
}

/** Makes an id with which a person may repeat the command much later. It counts as an id that the caller has given. */
export function mintLastingId(): string {
  return randomUUID()
}
