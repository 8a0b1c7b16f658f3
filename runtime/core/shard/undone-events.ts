/**
 * Finds the command ids that a reset changes. A reset undoes the events after the entry `toSeq` and frees their ids, so
 * that they can be sent again. It also undoes the resets after that entry, and restores the ids that those had freed
 * of events up to `toSeq`.
 */

import type { Address } from '#actors/model/address.ts'
import { originOf } from '#actors/model/command-id.ts'
import type { RecentCommand } from '#actors/model/record.ts'
import type { RestorePoint } from '#actors/model/revision.ts'
import { commandHash } from '../engine/index.ts'
import type { History } from './replayed-steps.ts'

/** The most ids that a reset frees or restores. The reset's entry must hold them, so only the newest are taken. */
const IDS_MAX = 1_000

/** An event with an id of its sender, or a reset. */
type Row = RecentCommand | { readonly seq: number; readonly toSeq: number }

/** Returns the command ids that a reset to `toSeq` frees and restores, or undefined if there are none. */
export async function idsAtReset(
  address: Address,
  toSeq: number,
  history: History,
): Promise<RestorePoint['ids']> {
  let rows: Row[] = []
  // A reset after `toSeq` may have returned to an entry before `toSeq`. The events between those two entries now count
  // again, so they are read too, and so on for the resets among them.
  for (let [after, upTo] = [toSeq, Number.POSITIVE_INFINITY]; after < upTo;) {
    const earlier = await rowsBetween(address, after, upTo, history)
    rows = [...earlier, ...rows]
    upTo = after
    for (const row of earlier) if ('toSeq' in row) after = Math.min(after, row.toSeq)
  }
  const then = eventsInEffect(rows, toSeq)
  const now = eventsInEffect(rows, Number.POSITIVE_INFINITY)
  const freed = [...now.keys()].filter(id => !then.has(id)).slice(0, IDS_MAX)
  const restored = [...then.values()].filter(({ commandId }) => !now.has(commandId)).slice(0, IDS_MAX)
  return freed.length + restored.length === 0 ? undefined : { freed, restored: restored.reverse() }
}

async function rowsBetween(
  address: Address,
  afterSeq: number,
  upTo: number,
  history: History,
): Promise<Row[]> {
  const rows: Row[] = []
  for await (const { command, outcome, seq, position, at } of history.entries(address, afterSeq)) {
    if (seq > upTo) break
    if (outcome !== 'applied' && outcome !== 'unhandled') continue
    const { commandId } = command
    // A reset with `end` is a retry, which keeps all events.
    if (command.kind === 'operator' && command.order.type === 'reset' && command.order.end === undefined)
      rows.push({ seq, toSeq: command.order.toSeq })
    else if (command.kind === 'message' && command.sender === undefined && originOf(commandId) === 'caller')
      rows.push({
        commandId,
        payload: commandHash(command),
        seq,
        position,
        at,
        handled: outcome === 'applied',
      })
  }
  return rows
}

/** The events that have led to the state after that entry, newest first. */
function eventsInEffect(rows: readonly Row[], seq: number): Map<string, RecentCommand> {
  const events = new Map<string, RecentCommand>()
  let lastSeq = seq
  for (const row of rows.toReversed()) {
    if (row.seq > lastSeq) continue
    // Going backward, a reset skips the rows that it has undone.
    if ('toSeq' in row) lastSeq = row.toSeq
    else events.set(row.commandId, row)
  }
  return events
}
