/**
 * Reads what a batch has done. A batch works on a **page** of actors at a time, and its context counts the pages whose
 * results it has taken. Its history has more: the names of actors, and the result of a page that has ended in a pause.
 */
import type { ActorView } from '#actors/contract/views.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { ApplyReply, StoredCounts } from '#runtime/features/batches/batch-workflow.ts'
import { call } from '../api/client.ts'
import { type Query, useLoaded } from '../api/queries.ts'

/** The result that a pause holds is among this many entries at the end of the history. */
const LAST_ENTRIES = 20

export interface BatchCounts extends StoredCounts {
  readonly skipped: number
  /** The actors of the page that was running when the batch has ended. They may have got the operation. */
  readonly unknown: number
}

export interface Batch {
  readonly actor: ActorView
  readonly counts: BatchCounts
}

export function hasEnded(batch: Batch | undefined): boolean {
  return batch !== undefined && batch.actor.status !== 'active'
}

export function useBatch(address: string, everyMs?: number): Query<Batch | undefined> {
  const load = async (signal: AbortSignal) => {
    const actor = await call('get', { address }, signal)
    return actor && { actor, counts: await countsOf(actor, signal) }
  }
  return useLoaded(['batch', address], load, { everyMs, isFinal: hasEnded })
}

async function countsOf(actor: ActorView, signal: AbortSignal): Promise<BatchCounts> {
  const stored = (actor.context ?? {}) as Partial<StoredCounts>
  const { matched = 0, applied = 0, skipped = 0, failed = 0 } = stored
  const counts = { ...stored, matched, applied, skipped, failed, unknown: 0 }
  const uncounted = matched - applied - skipped - failed
  const isActive = actor.status === 'active'
  if (uncounted === 0 || (isActive && actor.quarantine === undefined)) return counts
  const after = Math.max(0, actor.seq - LAST_ENTRIES)
  const entries = await call('history', { address: actor.id, after, limit: actor.seq - after }, signal)
  const last = entries.findLast(({ command }) => command.kind === 'result')
  const held = last?.outcome === 'held' ? resultIn(last) : undefined
  if (held === undefined) return { ...counts, unknown: isActive ? 0 : uncounted }
  return {
    ...counts,
    applied: applied + held.applied,
    skipped: skipped + (held.skipped ?? 0),
    failed: failed + held.failed,
    failure: held.failure ?? stored.failure,
  }
}

/** Returns the result of a page, if the entry has one. */
function resultIn({ command }: JournalEntry): ApplyReply | undefined {
  if (command.kind !== 'result' || command.outcome.status !== 'done') return undefined
  const output = command.outcome.output as Partial<ApplyReply> | undefined
  return output?.applied === undefined ? undefined : (output as ApplyReply)
}

/** Reads the addresses of the actors that a batch has skipped, and of those on which it has failed. */
export async function readLeftActors(address: string, signal: AbortSignal) {
  // A result that was held is in the history twice.
  const [skipped, failed] = [new Set<string>(), new Set<string>()]
  let entries = await call('history', { address }, signal)
  while (entries.length > 0) {
    for (const result of entries.map(resultIn)) {
      for (const actor of result?.skippedActors ?? []) skipped.add(actor)
      for (const actor of result?.failedActors ?? []) failed.add(actor)
    }
    entries = await call('history', { address, after: entries.at(-1)!.seq }, signal)
  }
  return { skipped: [...skipped], failed: [...failed] }
}
