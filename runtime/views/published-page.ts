/**
 * The events that an actor has published, reconstructed from its history. Published events are in commits but not in the actor's entries,
 * so the entries are folded again with the actor's code, as `verify` does.
 *
 * Invariants: in order and complete, from the actor's start or from the oldest state that is kept; a page takes a bounded number of steps
 * and lets other work run in between. The request is refused if an entry that may have published cannot be applied again.
 * The data of an event is what today's code computes: it is not compared with what was published.
 */

import { encode } from '../../actors/codec/codec.js'
import type { Input } from '../../actors/contract/contract.js'
import type { PublishedPage, PublishedView } from '../../actors/contract/views.js'
import { UnavailableError } from '../../actors/errors/errors.js'
import type { Limits } from '../../actors/limits/limits.js'
import type { JournalEntry } from '../../actors/model/commit.js'
import type { Clock } from '../../actors/ports/clock.js'
import type { Journal } from '../../actors/ports/journal.js'
import { type ActorInstance, revive } from '../engine/step/actor-instance.js'
import type { Bindings } from '../engine/step/bindings.js'
import { effectsDiffer, outsideEffectsOf } from '../engine/step/entry.js'
import { isStartEntry, replay } from '../engine/step/history.js'
import { assertHistoryAfter } from './views.js'

export interface PublishedDeps {
  /** The journal at this moment: it may be closed and opened again between two calls. */
  readonly journal: () => Journal
  readonly bindings: Bindings
  readonly clock: Clock
  readonly limits: Limits
}

/**
 * Events published by the entries after `after`, each with the entry's `seq` and `at`; none for an actor that does not exist.
 * @throws UnavailableError when the actor's version is not among `bindings`, or an entry cannot be folded again;
 * HistoryBeforeCheckpointError.
 */
export async function publishedPage(
  { address, after = 0, limit }: Input<'published'>,
  deps: PublishedDeps,
): Promise<PublishedPage> {
  const { pageRowsMax, pageBytesMax, readShareEntriesMax, readAheadBytesMax } = deps.limits
  const eventsMax = Math.min(limit ?? pageRowsMax, pageRowsMax)
  assertHistoryAfter(address, after, deps.journal())
  const base = deps.journal().recordAt(address, after)
  let instance = base && revive(base, deps.bindings.of(base))
  const events: PublishedView[] = []
  let bytes = 0
  let hasDiverged = false
  for (let last = base?.seq ?? 0; ; ) {
    const entries = deps.journal().entries(address, last, readShareEntriesMax, readAheadBytesMax)
    for (const entry of entries) {
      last = entry.seq
      instance ??= before(entry, deps)
      // The state before this entry is unknown, because earlier entries were removed.
      if (instance === undefined && !isStartEntry(entry)) continue
      const publishedNothing = outsideEffectsOf(entry) === 'none'
      const applied = replay(instance, entry, deps.bindings, deps.limits, deps.journal())
      if (applied.kind !== 'applied') {
        if (hasDiverged && publishedNothing) continue
        const why = `entry ${last} was ${entry.outcome}, but is ${applied.kind} when replayed`
        throw new UnavailableError(`${why}: load the code that it was applied with`, address, false)
      }
      instance = applied.instance
      // Corrected code diverges from the history at a failure. The retry has stored the record from which the actor continued.
      hasDiverged ||= effectsDiffer(entry, applied.entry)
      const stored = hasDiverged ? deps.journal().recordAt(address, last) : undefined
      if (stored?.seq === last) {
        instance = revive(stored, deps.bindings.of(stored))
        hasDiverged = false
      }
      if (last <= after) continue
      for (const { at, event } of publishedNothing ? [] : applied.published) {
        events.push({ seq: last, at, event })
        bytes += encode(event).length
      }
      if (events.length >= eventsMax || bytes >= pageBytesMax || last - after >= pageRowsMax)
        return { events, next: last }
    }
    if (entries.length === 0) return { events }
    await new Promise<void>(resolve => deps.clock.soon(resolve))
  }
}

/** The actor before an entry; undefined when the entry created it. If earlier entries are missing, a state was kept. */
function before(entry: JournalEntry, { journal, bindings }: PublishedDeps): ActorInstance | undefined {
  if (isStartEntry(entry)) return undefined
  const base = journal().recordAt(entry.address, entry.seq - 1)
  return base && revive(base, bindings.of(base))
}
