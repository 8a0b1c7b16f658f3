/**
 * The `upgrade` entry of an outdated actor holds the record that it leads to, because the code of the entries before it
 * is gone. A stored snapshot would not do: it has the record at the end of the commit, after the command that has
 * caused the upgrade.
 */

import { decode, encode } from '#actors/codec/codec.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { type ActorRecord, plainRecord } from '#actors/model/record.ts'
import type { Applied } from '../step-result.ts'

/** Adds the resulting record to the entry of an upgrade. Any other step is returned as it is. */
export function withSnapshot(step: Applied): Applied {
  const { command } = step.entry
  if (command.kind !== 'operator' || command.order.type !== 'upgrade') return step
  const snapshot = encode(plainRecord(step.instance.record))
  const entry = { ...step.entry, command: { ...command, order: { ...command.order, snapshot } } }
  return { ...step, entry, outgoingBytes: step.outgoingBytes + snapshot.length }
}

/** Returns the record that `withSnapshot` has added to the entry, if it has one. */
export function snapshotIn({ command }: JournalEntry): ActorRecord | undefined {
  const bytes =
    command.kind === 'operator' && command.order.type === 'upgrade' ? command.order.snapshot : undefined
  return bytes && (decode(bytes) as ActorRecord)
}
