/**
 * Encodes entries, commands and records as rows of values, without field names. Each row decodes independently.
 *
 * Reads every form that was ever stored, and writes the long form for values that are not plain (plain-rows.ts writes
 * the short one). Invariant: an absent optional field is still absent after decoding.
 */

import { decode, plainWriter, writeKnown } from '../../actors/codec/codec.js'
import type { PlainWriter } from '../../actors/codec/plain-writer.js'
import { SplitBytes, type StateBytes } from '../../actors/codec/split-bytes.js'
import { limits } from '../../actors/limits/limits.js'
import type { Attributes } from '../../actors/model/attributes.js'
import type { Command } from '../../actors/model/command.js'
import type { IndexedId } from '../../actors/model/command-id.js'
import type {
  DeadLetter,
  JournalEntry,
  PublishedEvent,
  RecordChange,
  RecordIndex,
  ResolvedLetter,
  StateAt,
} from '../../actors/model/commit.js'
import type { ActorRecord, PlainRecord, RecentCommand, RecordLists } from '../../actors/model/record.js'
import { type ChangedLists, changedLists, withChanges } from './changed-lists.js'
import {
  childFields,
  commandFields,
  deadLetterFields,
  entryFields,
  indexFields,
  invocationFields,
  lengthOf,
  publishedFields,
  recentFields,
  recordFields,
  settledLetterFields,
  TARGET_AT,
  taskFields,
  timerFields,
  tokenFields,
} from './fields.js'
import { literalPatch, patchedState, patchOf } from './patch.js'
import { ITSELF, isTargetImplied, writePlainEntry, writePlainRecord } from './plain-rows.js'

type Row = readonly unknown[]

export const commandRow = {
  pack: (command: Command): Row => pack(commandFields[command.kind], command),
  unpack: (row: Row): Command => {
    const names = commandFields[row[0] as Command['kind']]
    return unpack(names, row) as unknown as Command
  },
}

export const publishedRow = {
  pack: (event: PublishedEvent): Row => pack(publishedFields, event),
  unpack: (row: Row) => unpack(publishedFields, row) as unknown as PublishedEvent,
}

export const deadLetterRow = {
  pack: (letter: DeadLetter): Row =>
    pack(deadLetterFields, { ...letter, command: commandRow.pack(letter.command) }),
  unpack: (row: Row): DeadLetter => {
    const letter = unpack(deadLetterFields, row)
    letter.command = commandRow.unpack(letter.command as Row)
    return letter as unknown as DeadLetter
  },
}

export const settledLetterRow = {
  pack: (letter: ResolvedLetter): Row => pack(settledLetterFields, letter),
  unpack: (row: Row) => unpack(settledLetterFields, row) as unknown as ResolvedLetter,
}

export const recentRow = {
  pack: (command: RecentCommand): Row => pack(recentFields, command),
  unpack: (row: Row) => unpack(recentFields, row) as unknown as RecentCommand,
}

export const indexedIdRow = {
  pack: ({ address, command, expiresAt }: IndexedId): Row => [address, recentRow.pack(command), expiresAt],
  unpack: ([address, command, expiresAt]: Row) =>
    ({ address, command: recentRow.unpack(command as Row), expiresAt }) as IndexedId,
}

type IndexRow = [
  unknown,
  string[],
  number | undefined,
  number | undefined,
  boolean,
  true | undefined,
  true | undefined,
  Attributes | undefined,
]

export const indexRow = {
  pack: (index: RecordIndex): Row => {
    const { value, tags, timerDueAt, retryDueAt, owes, quarantined, retrying, attributes } = index
    // Avoids the lookups by name for the usual fields.
    const isUsual = quarantined === undefined && retrying === undefined && attributes === undefined
    return isUsual ? [value, tags, timerDueAt, retryDueAt, owes] : pack(indexFields, index)
  },
  unpack: (row: Row): RecordIndex => {
    const [value, tags, timerDueAt, retryDueAt, owes, quarantined, retrying, attributes] = row as IndexRow
    const index: { -readonly [Field in keyof RecordIndex]: RecordIndex[Field] } = { value, tags, owes }
    if (timerDueAt !== undefined) index.timerDueAt = timerDueAt
    if (retryDueAt !== undefined) index.retryDueAt = retryDueAt
    if (quarantined !== undefined) index.quarantined = quarantined
    if (retrying !== undefined) index.retrying = retrying
    if (attributes !== undefined) index.attributes = attributes
    return index
  },
}

const COMMAND_AT = entryFields.indexOf('command')
/** The place of the state stays empty. */
const fieldsWithoutState = recordFields.map(name => (name === 'state' ? '' : name))
const RECENT_AT = recordFields.indexOf('recent')

export function writeEntry(to: PlainWriter, entry: JournalEntry): void {
  const start = to.length
  if (writePlainEntry(to, entry)) return
  to.truncate(start)
  const command = pack(commandFields[entry.command.kind], entry.command)
  if (isTargetImplied(entry)) command[TARGET_AT] = null
  const row = pack(entryFields, entry)
  row[COMMAND_AT] = command
  writeKnown(to, row)
}

/** Restores the fields of a result that `writePlainCommand` omitted. */
function restore(command: Record<string, unknown>): void {
  const { token, outcome, sender, target } = command
  if (Array.isArray(token)) command.token = { actor: target, ...unpack(tokenFields, token) }
  if (Array.isArray(outcome)) command.outcome = { status: 'done', output: outcome[0] }
  if (sender === ITSELF) command.sender = target
}

export function unpackEntry(bytes: Uint8Array): JournalEntry {
  const entry = unpack(entryFields, decode(bytes) as Row)
  const command = entry.command as unknown[]
  command[TARGET_AT] ??= entry.address
  const unpacked = commandRow.unpack(command)
  if (unpacked.kind === 'result') restore(unpacked as unknown as Record<string, unknown>)
  entry.command = unpacked
  return entry as unknown as JournalEntry
}

const RECORD_HEAD_BYTES = 4

/** Flag in a record's length prefix: its state is a patch. */
const PATCHED = 0x8000_0000
/** A further flag of a patched record: its lists are empty, and their changes precede the patch. */
const WITH_CHANGES = 0x4000_0000
const SEQ_BYTES = 8
const CHANGES_HEAD_BYTES = 4

/** Writes a length prefix, all fields except the state, then the encoded state. */
export function writeRecord(to: PlainWriter, record: ActorRecord): void {
  writeFields(to, record, 0)
  const { state } = record
  if (state instanceof SplitBytes) to.writeBytes(state.head.bytes)
  to.writeBytes(state instanceof SplitBytes ? state.tail : state)
}

/**
 * As `writeRecord`, but if the record is similar enough to its base, its fields are followed by `base.seq`, any changes of its
 * lists, and a patch of its state.
 */
export function writePatchedRecord(to: PlainWriter, { record, before }: RecordChange, base: StateAt): void {
  const { state } = record
  const changes = before?.seq === base.seq ? changedLists(before, record) : undefined
  const patch = state.length < limits.patchedStateBytesMin ? undefined : patchOf(base.state, state)
  if (changes === undefined && patch === undefined) return writeRecord(to, record)
  if (changes === undefined) writeFields(to, record, PATCHED)
  else writeFields(to, { ...record, invocations: [], children: [] }, PATCHED + WITH_CHANGES)
  const seq = Buffer.allocUnsafe(SEQ_BYTES)
  seq.writeDoubleLE(base.seq)
  to.writeBytes(seq)
  if (changes !== undefined) {
    const lengthAt = to.reserve(CHANGES_HEAD_BYTES)
    writeKnown(to, changes)
    to.setUint32(lengthAt, to.length - lengthAt - CHANGES_HEAD_BYTES)
  }
  to.writeBytes(patch ?? literalPatch(state))
}

function writeFields(to: PlainWriter, record: ActorRecord, flags: number): void {
  const lengthAt = to.reserve(RECORD_HEAD_BYTES)
  const start = to.length
  if (!writePlainRecord(to, record)) {
    to.truncate(start)
    const row = pack(fieldsWithoutState, record)
    row[RECENT_AT] = record.recent.map(recentRow.pack)
    writeKnown(to, row)
  }
  to.setUint32(lengthAt, to.length - start + flags)
}

export function isPatched(bytes: Buffer, from = 0): boolean {
  return bytes.readUInt32LE(from) >= PATCHED
}

/** Whether a record holds only the changes of its invocations and children. */
export function hasChangedLists(bytes: Buffer): boolean {
  return bytes.readUInt32LE(0) >= PATCHED + WITH_CHANGES
}

/** Stored size of the state, whether full or a patch, and of the changes of the lists. */
export function stateBytes(bytes: Buffer): number {
  return bytes.length - stateAt(bytes)
}

/** An unpatched record as the base of a patch. Its state is a view, not a copy. */
export function baseIn(bytes: Buffer, seq: number): StateAt {
  return { seq, state: bytes.subarray(stateAt(bytes)), lists: () => listsIn(bytes) }
}

function listsIn(bytes: Buffer): RecordLists {
  return unpackAround(bytes) as unknown as RecordLists
}

/** The state and lists of the patched record with that `seq`; undefined if `base` is not its base. */
export function applyPatch(bytes: Buffer, seq: number, base: StateAt): StateAt | undefined {
  if (patchedSeq(bytes) !== base.seq) return undefined
  const start = stateAt(bytes) + SEQ_BYTES
  if (!hasChangedLists(bytes))
    return { seq, state: patchedState(base.state, bytes.subarray(start)), lists: () => listsIn(bytes) }
  const end = start + CHANGES_HEAD_BYTES + bytes.readUInt32LE(start)
  const changes = decode(bytes.subarray(start + CHANGES_HEAD_BYTES, end)) as ChangedLists
  const lists = base.lists && withChanges(base.lists(), changes)
  return lists && baseWith(seq, patchedState(base.state, bytes.subarray(end)), lists)
}

export function baseWith(seq: number, state: StateBytes, lists: RecordLists): StateAt {
  return { seq, state, lists: () => lists }
}

/** The seq of a patched record's base state. */
export function patchedSeq(bytes: Buffer): number {
  return bytes.readDoubleLE(stateAt(bytes))
}

const wholeRecords = plainWriter()

/** A patched record as `writeRecord` would have written it. @param applied the result of its patch */
export function withoutPatch(bytes: Buffer, applied: StateAt): Buffer {
  if (hasChangedLists(bytes))
    try {
      writeRecord(wholeRecords, unpackPatched(bytes, applied))
      return wholeRecords.since(0)
    } finally {
      wholeRecords.truncate(0)
    }
  const { state } = applied
  const pieces = state instanceof SplitBytes ? [state.head.bytes, state.tail] : [state]
  const whole = Buffer.concat([bytes.subarray(0, stateAt(bytes)), ...pieces])
  whole.writeUInt32LE(stateAt(bytes) - RECORD_HEAD_BYTES, 0)
  return whole
}

function stateAt(bytes: Buffer): number {
  return RECORD_HEAD_BYTES + (bytes.readUInt32LE(0) & (WITH_CHANGES - 1))
}

/** Decodes an unpatched record. */
export function unpackRecord(bytes: Buffer): PlainRecord {
  const fields = unpackAround(bytes)
  // Copied: a view would retain the row's buffer, and would be a Buffer instead of a plain Uint8Array.
  fields.state = new Uint8Array(bytes.subarray(stateAt(bytes)))
  return fields as unknown as PlainRecord
}

/** Decodes a patched record. @param applied the result of its patch */
export function unpackPatched(bytes: Buffer, applied: StateAt): ActorRecord {
  const fields = unpackAround(bytes) as unknown as ActorRecord
  const { invocations, children } = hasChangedLists(bytes) ? applied.lists!() : fields
  const { state } = applied
  const plainState =
    state instanceof SplitBytes ? state : new Uint8Array(state.buffer, state.byteOffset, state.length)
  return Object.assign(fields, { state: plainState, invocations, children })
}

/** Decodes all fields except the state. */
function unpackAround(bytes: Buffer): Record<string, unknown> {
  const record = unpack(recordFields, decode(bytes.subarray(RECORD_HEAD_BYTES, stateAt(bytes))) as Row)
  record.recent = unpackAll(recentFields, record.recent)
  record.timers = unpackAll(timerFields, record.timers)
  record.children = unpackAll(childFields, record.children)
  record.invocations = unpackAll(invocationFields, record.invocations)
  for (const invocation of record.invocations as Record<string, unknown>[])
    invocation.tasks = unpackAll(taskFields, invocation.tasks)
  return record
}

/** The fields that identify an entry. */
export type EntryHead = Pick<JournalEntry, 'address' | 'seq'>

/** The record fields that are also columns of the `actor` table. */
export type RecordHead = Pick<ActorRecord, 'address' | 'version' | 'seq' | 'position' | 'at' | 'status'>

const ENTRY_HEAD_FIELDS = entryFields.indexOf('seq') + 1
const RECORD_HEAD_FIELDS = recordFields.indexOf('status') + 1

/** Called for every command, so it takes the entry's range in `bytes` instead of a view. */
export function entryHead(bytes: Buffer, from = 0, to = bytes.length): EntryHead {
  const leading = leadingItems(bytes, ENTRY_HEAD_FIELDS, from)
  const row = (leading ?? pack(entryFields, unpackEntry(bytes.subarray(from, to)))) as [string, number]
  return { address: row[0], seq: row[1] }
}

export function recordHead(bytes: Buffer, from = 0): RecordHead {
  const leading = leadingItems(bytes, RECORD_HEAD_FIELDS, from + RECORD_HEAD_BYTES)
  const row = (leading ?? pack(recordFields, unpackAround(bytes.subarray(from)))) as RecordHeadRow
  return { address: row[0], version: row[2], seq: row[3], position: row[4], at: row[5], status: row[6] }
}

export function incarnationIn(bytes: Buffer): number {
  return (leadingItems(bytes, 2, RECORD_HEAD_BYTES)?.[1] ?? unpackAround(bytes).incarnation) as number
}

/** A field of every error. */
const MESSAGE = Buffer.from('message')

/** A record without its state. Undefined, without decoding it, if it cannot hold an error. */
export function recordWithError(bytes: Buffer): Omit<ActorRecord, 'state'> | undefined {
  if (!bytes.subarray(0, stateAt(bytes)).includes(MESSAGE)) return undefined
  return unpackAround(bytes) as unknown as ActorRecord
}

const TIME_AT = entryFields.indexOf('at')
const VALUE_AT = entryFields.indexOf('value')

export function entryTime(bytes: Buffer): number {
  return (leadingItems(bytes, TIME_AT + 1)?.[TIME_AT] as number | undefined) ?? unpackEntry(bytes).at
}

/** Whether an entry has a `value`. Decodes only entries that are not plain. */
export function changesValue(bytes: Buffer): boolean {
  reader.begin(bytes, 0)
  const length = reader.listLength()
  if (length > 0 && length <= VALUE_AT) return false
  return length > 0 && reader.skip(VALUE_AT) ? !reader.isUndefined : unpackEntry(bytes).value !== undefined
}

type RecordHeadRow = [string, number, string, number, number, number, RecordHead['status']]

function pack(names: readonly string[], value: object): unknown[] {
  const source = value as Record<string, unknown>
  const row = new Array<unknown>(lengthOf(names, value))
  for (let at = 0; at < row.length; at++) row[at] = source[names[at]!]
  return row
}

/** Items are rows, or objects if they come from an older release or were not plain. */
function unpackAll(names: readonly string[], values: unknown): unknown[] {
  return (values as unknown[]).map(value => (Array.isArray(value) ? unpack(names, value) : value))
}

function unpack(names: readonly string[], row: Row): Record<string, unknown> {
  const value: Record<string, unknown> = {}
  for (let at = 0; at < row.length; at++) if (row[at] !== undefined) value[names[at]!] = row[at]
  return value
}

type Item = string | number

/**
 * Decodes the first items of a stored list without reading the rest. Undefined unless they are `count` strings or
 * numbers as `PlainWriter` encodes them; the caller must then decode the whole list.
 */
function leadingItems(bytes: Buffer, count: number, from = 0): readonly Item[] | undefined {
  reader.begin(bytes, from)
  if (reader.listLength() < count) return undefined
  const items = new Array<Item>(count)
  for (let at = 0; at < count; at++) {
    const item = reader.next()
    if (item === undefined) return undefined
    items[at] = item
  }
  return items
}

const SHORT_BYTES_MAX = 10

/** Bytes that follow the first one of nil, booleans and numbers. */
const FIXED_BYTES = new Map([
  [0xc0, 0],
  [0xc2, 0],
  [0xc3, 0],
  [0xcb, 8],
  [0xcc, 1],
  [0xcd, 2],
  [0xce, 4],
])

class Reader {
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0
  /** The last text of each length. Versions and statuses repeat, and comparing is cheaper than decoding. */
  readonly #shortTexts: (string | undefined)[] = []

  begin(bytes: Buffer, from: number): void {
    this.#bytes = bytes
    this.#at = from
  }

  /** 0 when there is no list. */
  listLength(): number {
    const word = this.#bytes[this.#at++]!
    if ((word & 0xf0) === 0x90) return word & 0x0f
    return word === 0xdc ? this.#uint(2) : 0
  }

  next(): Item | undefined {
    const word = this.#bytes[this.#at++]!
    if (word < 0x80) return word
    if ((word & 0xe0) === 0xa0) return this.#text(word & 0x1f)
    switch (word) {
      case 0xd9:
        return this.#text(this.#uint(1))
      case 0xda:
        return this.#text(this.#uint(2))
      case 0xcc:
        return this.#uint(1)
      case 0xcd:
        return this.#uint(2)
      case 0xce:
        return this.#uint(4)
      case 0xcb:
        this.#at += 8
        return this.#bytes.readDoubleBE(this.#at - 8)
      default:
        return undefined
    }
  }

  get isUndefined(): boolean {
    return this.#bytes[this.#at] === 0xd4 && this.#bytes[this.#at + 1] === 0
  }

  /** Returns false at a value that is rare or not plain. */
  skip(count: number): boolean {
    for (let left = count; left > 0; left--) {
      if (this.isUndefined) {
        this.#at += 3
        continue
      }
      const word = this.#bytes[this.#at++]!
      let bytes: number | undefined = 0
      if (word >= 0x80 && word < 0xa0) left += word < 0x90 ? 2 * (word & 0x0f) : word & 0x0f
      else if (word === 0xdc || word === 0xde) left += this.#uint(2) * (word === 0xde ? 2 : 1)
      else if (word >= 0xa0 && word < 0xc0) bytes = word & 0x1f
      else if (word === 0xd9 || word === 0xda) bytes = this.#uint(word - 0xd8)
      else if (word >= 0xc0 && word < 0xe0) bytes = FIXED_BYTES.get(word)
      if (bytes === undefined) return false
      this.#at += bytes
    }
    return true
  }

  #uint(length: number): number {
    this.#at += length
    return this.#bytes.readUIntBE(this.#at - length, length)
  }

  #text(length: number): string {
    const from = this.#at
    this.#at += length
    const known = this.#shortTexts[length]
    if (known !== undefined && isAsciiAt(this.#bytes, from, known)) return known
    const text = this.#bytes.toString('utf8', from, this.#at)
    if (length <= SHORT_BYTES_MAX && text.length === length) this.#shortTexts[length] = text
    return text
  }
}

function isAsciiAt(bytes: Buffer, from: number, text: string): boolean {
  for (let index = 0; index < text.length; index++)
    if (bytes[from + index] !== text.charCodeAt(index)) return false
  return true
}

/** Shared to avoid an allocation per call, which is safe because decoding is synchronous. */
const reader = new Reader()
