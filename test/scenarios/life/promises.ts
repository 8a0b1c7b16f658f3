/** What the manual promises for a service that has `keep` and `retainMs`. Each check returns what it finds broken. */
import assert from 'node:assert/strict'
import { typeOf } from '#actors/model/address.ts'
import { listAll } from '#runtime/core/engine/verify/list-all.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { Files } from './files.ts'
import { BUSY, IDLE, type Life, SWEEP_MS } from './life.ts'
import { contextIn, DAY, RETAIN_MS } from './service.ts'
import { failAndRetry } from './weeks.ts'

/** The audit log is kept for 400 days, and each deploy stores its definitions (docs/operate/retention.md). */
const GROWING = ['audit', 'fact', 'fingerprint', 'actor_kind']
/** The rows of these tables belong to entries. Built-in actors keep 1,000 entries, which takes them most of a year. */
const OF_ENTRIES = /^(segment.*|page)$/
/** The two newest, about nine for each limit of `keep`, and no milestone. */
const SNAPSHOTS_MAX = 22

/** Checked each week. Pruning and the warning may each be one sweep late. */
export function historiesBeyondSlack(life: Life): string[] {
  return [...BUSY, ...IDLE]
    .filter(address => life.isBeyondSlack(address, 2 * SWEEP_MS) && !life.warnedTypes.has(typeOf(address)))
    .map(
      address =>
        `on day ${life.day}, ${address} has ${life.historyOf(address).length} entries, and no warning`,
    )
}

export function unboundedTables(life: Life, halfway: Files, end: Files): string[] {
  const actors = [...listAll(life.journal, { limit: 1_000 })]
  const entries = actors.reduce((sum, { address }) => sum + life.historyOf(address).length, 0)
  const mostOf = (table: string): number => {
    // An empty segment stays between two that have entries.
    if (OF_ENTRIES.test(table)) return 2 * entries + 10
    if (table === 'snapshot') return SNAPSHOTS_MAX * actors.length
    return table === 'history_base' ? actors.length : 1.3 * halfway.rows.get(table)! + 10
  }
  const grown = [...end.rows]
    .filter(([table, rows]) => !GROWING.includes(table) && rows > mostOf(table))
    .map(([table, rows]) => `the table ${table} has grown from ${halfway.rows.get(table)} to ${rows} rows`)
  return end.snapshotsMax > SNAPSHOTS_MAX ? [...grown, `an actor has ${end.snapshotsMax} snapshots`] : grown
}

/**
 * A marker may stay for as long as its entry does, which `historiesBeyondSlack` bounds, or as its order does.
 * @param firstSeqs where each history began a week ago, since an unused blob is deleted a little later
 */
export function lateMarkers(life: Life, { text }: Files, firstSeqs: ReadonlyMap<string, number>): string[] {
  const found = new Set([...text.matchAll(/MARK-(\d+)-/g)].map(match => life.markers[Number(match[1])]!))
  if (![...found].some(({ day }) => day === life.day - 1)) return ["the files lack yesterday's markers"]
  // An order also waits up to a week for the consumer. A base may hold the event of its own entry or the one before.
  const late = [...found].filter(({ address, day, seq }) =>
    typeOf(address) === 'order'
      ? life.day - day > (RETAIN_MS + SWEEP_MS) / DAY + 8
      : seq < (firstSeqs.get(address) ?? 0) - 2,
  )
  return late.map(({ address, day }) => `the files still have the marker that ${address} got on day ${day}`)
}

export function differences(life: Life): string[] {
  const { bindings, service } = life.runtime.engine
  const report = verifyJournal(life.journal, bindings, service.limits)
  // `verify` rightly reports an edit that no fingerprint sees, where it has changed a machine or a store.
  return report.differences
    .filter(({ actor }) => !(life.witness.hasUnseenEdit && ['device', 'tally'].includes(typeOf(actor))))
    .map(({ actor, seq, what }) => `verify finds a difference in entry ${seq} of ${actor}: ${what}`)
}

/** Reads, retries, forks, resets and erases the actors. Throws if one of these fails. */
export async function operate(life: Life): Promise<void> {
  const { manual } = contextIn(await life.actor('device/busy').getSnapshot()) as { manual: Blob }
  assert.equal(await manual.text(), 'the manual', 'a blob in a state outlives its entry')
  await failAndRetry(life)
  for (const address of [...BUSY, ...IDLE]) {
    const actor = life.actor(address)
    const timeline = await life.runtime.fetch(new Request(`http://localhost/actors/${address}/timeline`))
    assert.ok(timeline.ok, `the timeline of ${address}: ${await timeline.text()}`)
    // Only what the present code has written is promised to be restorable.
    const seqs: number[] = []
    while (seqs.length < 3) {
      await life.poke(address)
      await life.runtime.advance(0)
      seqs.push(life.lastSeqOf(address))
    }
    const seq = seqs[1]!
    const context = contextIn(await actor.getSnapshot({ atSeq: seq }))
    await actor.fork(`${address.split('/')[1]}-copy`, { atSeq: seq, rerun: true })
    await actor.reset({ toSeq: seq, reason: 'a mistake', rerun: true })
    assert.deepEqual(contextIn(await actor.getSnapshot()), context, `${address} after a reset`)
    await actor.erase()
    assert.equal(await actor.getSnapshot(), undefined, `${address} after its erasure`)
  }
}
