/** Generates ids for commands whose sender gave none, in local and remote clients. */
import { randomUUID } from 'node:crypto'

/** Unique across processes. */
export function mintCommandId(): string {
  return randomUUID()
}
