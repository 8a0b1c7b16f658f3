/**
 * Scans all users' data in a journal, for the verb `mentions`. It leaves out the bytes of blobs, and the tables that are
 * derived from what it reads. test/support/stored-columns.ts classifies every column in that way.
 *
 * Invariant: whatever is stored during the whole scan is yielded, or is named as unread. Data moves meanwhile: from a
 * waiting command to an entry, from a pruned entry to the base of its history, and from a record to a new entry. So the
 * parts follow each other in that order, and the scan ends with the commits that were written since it began.
 */

import { decode } from '#actors/codec/codec.ts'
import { InvalidEventError, SetupError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry, Letter } from '#actors/model/commit.ts'
import { plainRecord } from '#actors/model/record.ts'
import { isOfRemovedIds } from '#actors/model/removed-ids.ts'
import type { Scanned, StoredValue } from '#actors/ports/stored-data.ts'
import { type DeadLetterLocation, deadLetterLocation, letterId } from '../../common/query.ts'
import { unpackRecord } from '../../segment/rows.ts'
import { entryAt, keptIndexes, tailOf } from '../../segment/segment.ts'
import type { IdRow } from '../tables/id-table.ts'
import { hasSchema13 } from '../tables/legacy-schemas.ts'
import type { Readers } from './readers.ts'

export interface ScannedJournal {
  /** Runs a query. A scan must not keep the readers, since a compaction replaces them. */
  read<Result>(query: (readers: Readers) => Result): Result
  pending(): readonly Command[]
  /** The number of the newest commit. */
  lastCommit(): number
}

/** A scan is in the part with that index, after the row with that key. It reads the commits up to `commit`. */
type Cursor = readonly [part: number, after: string, commit: number]

/** A kind of stored data. Its keys are read apart from its rows, so that the scan can go on after a damaged row. */
interface Part {
  readonly name: string
  /** Lists the keys of the rows after a key. The empty key precedes all. */
  keys(journal: ScannedJournal, after: string, lastCommit: number): Iterable<string>
  read(journal: ScannedJournal, key: string): Iterable<Scanned>
}

const KEYS_AT_ONCE = 64

const COMMITS: Part = {
  name: 'commits',
  keys: (journal, after, lastCommit) => commitsBetween(journal, Number(after), lastCommit),
  read: commit,
}
const LATER_COMMITS: Part = { ...COMMITS }

const PARTS: readonly Part[] = [
  {
    name: 'waiting commands',
    keys: (_, after) => (after === '' ? ['all'] : []),
    read: journal => journal.pending().map(value => ({ address: value.target, place: 'waiting', value })),
  },
  { name: 'dead letters', keys: paged(letterIds), read: letter },
  { name: 'audit log', keys: paged(auditIds), read: auditRecord },
  COMMITS,
  // An actor moves from a memtable to the table, so the memtables come first.
  {
    name: 'actors',
    keys: (journal, after) => journal.read(readers => recentActors(readers, after)),
    read: actor,
  },
  { name: 'actors', keys: paged(({ actors }, after) => actors.addresses(after, KEYS_AT_ONCE)), read: actor },
  { name: 'command ids', keys: (_, after) => (after === '' ? ['recent'] : []), read: recentIds },
  { name: 'command ids', keys: paged(actorsWithIds), read: indexedIds },
  LATER_COMMITS,
]

/** @throws InvalidEventError if `from` is not the cursor of a scan */
export function* storedData(journal: ScannedJournal, from: string | undefined): Generator<Scanned> {
  const [first, firstAfter, firstEnd] = from === undefined ? [0, '', journal.lastCommit()] : parseCursor(from)
  for (const [index, part] of PARTS.entries()) {
    if (index < first) continue
    let [after, end] = [index === first ? firstAfter : '', firstEnd]
    try {
      // The last part gets its end only once, or else a scan beside steady traffic would follow the new commits forever.
      if (part === LATER_COMMITS && index > first) [after, end] = [String(firstEnd), journal.lastCommit()]
      for (const key of part.keys(journal, after, end)) {
        try {
          yield* part.read(journal, key)
        } catch (error) {
          yield unread(`${part.name}, ${key}`, error)
        }
        yield { cursor: `${index} ${end} ${key}` }
      }
    } catch (error) {
      yield unread(`the rest of the ${part.name}`, error)
    }
  }
}

function parseCursor(cursor: string): Cursor {
  const [, part, commit, after] = /^(\d) (\d+) (.+)$/.exec(cursor) ?? []
  if (after === undefined || Number(part) >= PARTS.length)
    throw new InvalidEventError('mentions', "the 'next' of a page as 'after'", 'another text')
  return [Number(part), after, Number(commit)]
}

function unread(what: string, error: unknown): Scanned {
  return { unread: `${what}: ${(error as Error).message}` }
}

function paged(page: (readers: Readers, after: string) => readonly string[]): Part['keys'] {
  return function* (journal, from) {
    for (let after: string | undefined = from; after !== undefined;) {
      const last: string = after
      const keys = journal.read(readers => page(readers, last))
      yield* keys
      after = keys.at(-1)
    }
  }
}

/** Returns the lowest keys after a key, of those from a table and those from the memtables. */
function lowest(
  after: string,
  stored: readonly string[],
  recent: readonly { readonly id: string }[],
): string[] {
  const ids = recent.map(({ id }) => id).filter(id => id > after)
  return [...new Set([...stored, ...ids])].sort().slice(0, KEYS_AT_ONCE)
}

function letterIds({ db, memTables }: Readers, after: string): string[] {
  const sql = `SELECT segment AS "commit", ordinal FROM dead_letter WHERE (segment, ordinal) > (@commit, @ordinal)
    ORDER BY segment, ordinal LIMIT ${KEYS_AT_ONCE}`
  const stored = db.all<DeadLetterLocation>(sql, deadLetterLocation(after) ?? { commit: -1, ordinal: 0 })
  return lowest(after, stored.map(letterId), memTables.letters())
}

function letter(journal: ScannedJournal, id: string): StoredValue[] {
  const value = journal.read(({ letters }) => letters.find(id))
  if (value === undefined) return []
  return [{ address: value.command.target, place: placeOf(value), value }]
}

function auditIds({ db, memTables }: Readers, after: string): string[] {
  const sql = `SELECT id FROM audit WHERE id > ? ORDER BY id LIMIT ${KEYS_AT_ONCE}`
  return lowest(after, db.values<string>(sql, after), memTables.audit())
}

function auditRecord(journal: ScannedJournal, id: string): StoredValue[] {
  const value = journal.read(
    ({ audit, memTables }) => audit.find(id) ?? memTables.audit().find(one => one.id === id),
  )
  return value === undefined ? [] : [{ address: value.address, place: 'audit', value }]
}

/** Lists the numbers of the kept commits after `after`, up to and including `last`. */
function* commitsBetween(journal: ScannedJournal, after: number, last: number): Generator<string> {
  for (let number = after; ;) {
    const from = number + 1
    // A commit that is not in the table may be among the newest, which a member's copy writes later. But those up to
    // the base are not kept, since the journal has begun with a checkpoint.
    number = journal.read(
      ({ segments }) => segments.numberFrom(from) ?? Math.max(from, (segments.base()?.number ?? 0) + 1),
    )
    if (number > last) return
    yield String(number)
  }
}

/** Reading by commit unpacks each segment once. Reading each actor's history would unpack it once for each of its actors. */
function* commit(journal: ScannedJournal, key: string): Generator<Scanned> {
  const number = Number(key)
  try {
    // This checks the hash chain, which shows whether the rows of earlier commits are missing.
    journal.read(({ segments }) => segments.next(number))
  } catch (error) {
    if (!(error instanceof SetupError)) throw error
    yield unread(`commits, before ${number}`, error)
  }
  const bytes = journal.read(readers => entriesOf(readers, number))
  if (bytes === undefined) return
  // A deleted entry stays in its segment for a while, and its actor's key may belong to someone else by now.
  const isGone = ({ address, seq, at }: Pick<JournalEntry, 'address' | 'seq' | 'at'>) => {
    const [kept] = journal.read(({ history }) => history.entries(address, seq - 1, 1, 1))
    return kept?.seq !== seq || kept.at !== at
  }
  for (const index of keptIndexes(bytes)) {
    const value = entryAt(bytes, index)
    yield { address: value.address, place: 'history', value, isDeleted: () => isGone(value) }
  }
  const { published, letters, resolvedLetters, sent = [] } = tailOf(bytes)
  for (const value of published)
    yield { address: value.address, place: 'published', value, isDeleted: () => isGone(value) }
  for (const [ordinal, value] of letters.entries()) {
    const isDeleted = () => letter(journal, letterId({ commit: number, ordinal })).length === 0
    yield { address: value.command.target, place: placeOf(value), value, isDeleted }
  }
  for (const value of resolvedLetters) yield { address: undefined, place: 'deadLetter', value }
  for (const value of sent) yield { address: value.sender ?? value.target, place: 'sent', value }
}

/** Returns undefined if all entries of the commit were removed. */
function entriesOf({ db, segments, memTables }: Readers, number: number): Buffer | undefined {
  const header = segments.header(number)
  // A member's copy writes its newest commits later.
  if (header === undefined) return memTables.segmentsAfter(-1).find(one => one.number === number)?.entries
  const bytes = segments.readEntries(header)
  if (bytes === undefined && db.has('SELECT 1 FROM segment WHERE number = ? AND live > 0', number))
    throw segments.corrupt(header, 'its entries are missing')
  return bytes
}

function recentActors({ memTables }: Readers, after: Address): Address[] {
  const addresses = Array.from(memTables.actors(), ({ address }) => address)
  return addresses.filter(address => address > after).sort()
}

function* actor(journal: ScannedJournal, address: Address): Generator<Scanned> {
  try {
    const stored = journal.read(({ records }) => records.read(address))
    if (stored === undefined) return
    if (stored.stale === undefined) yield { address, place: 'state', value: plainRecord(stored.record) }
    else yield { unread: `actors, ${address}: its record is damaged (${stored.stale.reason})` }
  } catch (error) {
    yield unread(`actors, ${address}`, error)
  }
  // A backfill may have given the index other attributes than the record has.
  const { attributes, earlier } = journal.read(({ actors, memTables }) => {
    const recent = [...memTables.snapshotsOf(address), memTables.historyBaseOf(address)]
    const decoded = recent.flatMap(kept => (kept === undefined ? [] : unpackRecord(kept.record)))
    if (memTables.isRemoved(address)) return { attributes: undefined, earlier: decoded }
    const attributes = memTables.has(address) ? undefined : actors.listed(address)?.attributes
    return { attributes, earlier: [...decoded, ...actors.earlierRecords(address)] }
  })
  if (attributes !== undefined) yield { address, place: 'state', value: { attributes } }
  for (const record of earlier)
    yield typeof record === 'string'
      ? { unread: `actors, ${address}: a snapshot is damaged (${record})` }
      : { address, place: 'snapshot', value: plainRecord(record) }
}

function recentIds(journal: ScannedJournal): StoredValue[] {
  const ids = journal.read(({ memTables }) => memTables.indexedIds())
  return ids
    .filter(({ address }) => !isOfRemovedIds(address))
    .map(({ address, command }) => ({ address, place: 'commandId', value: command }))
}

function actorsWithIds({ db }: Readers, after: Address): Address[] {
  if (!hasSchema13(db)) return []
  return db.values('SELECT address FROM command_id WHERE address > ? ORDER BY address LIMIT 1', after)
}

function* indexedIds(journal: ScannedJournal, address: Address): Generator<StoredValue> {
  // The ids of removed actors are hashes, which a short text could match by chance.
  if (isOfRemovedIds(address)) return
  const sql = `SELECT id, outcome FROM command_id WHERE address = ? AND id > ? ORDER BY id LIMIT ${KEYS_AT_ONCE}`
  const isDeleted = () => journal.read(({ memTables }) => memTables.isRemoved(address))
  // Text sorts before bytes, which are the hash of a long id.
  for (let after: IdRow['id'] | undefined = ''; after !== undefined;) {
    const last: IdRow['id'] = after
    const rows: IdRow[] = journal.read(({ db }) => db.all<IdRow>(sql, address, last))
    for (const { id, outcome } of rows)
      yield { address, place: 'commandId', value: { commandId: id, outcome: decode(outcome) }, isDeleted }
    after = rows.at(-1)?.id
  }
}

function placeOf({ heldFor, call }: Letter): 'waiting' | 'inDoubt' | 'deadLetter' {
  if (heldFor !== undefined) return 'waiting'
  return call === undefined ? 'deadLetter' : 'inDoubt'
}
