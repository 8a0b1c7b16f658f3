/**
 * The long lists in a workflow's row (pending steps, events, calls), of which a step changes few. Their items are encoded in
 * groups, and only the groups that have changed are encoded again.
 *
 * Invariant: the bytes are those of `encode`, provided that an item of such a list is never changed in place.
 */
import { plainWriter } from '#actors/codec/codec.ts'
import type { PlainWriter } from '#actors/codec/plain-writer.ts'
import { limits } from '#actors/limits/limits.ts'
import type { LongData } from './workflow-data.ts'

class EncodedList {
  readonly #count: number
  /** The encoded items, in groups. A group is undefined if it is not plain data, which the fast writer needs. */
  readonly #groups: readonly (Buffer | undefined)[]

  constructor(count: number, groups: readonly (Buffer | undefined)[]) {
    this.#count = count
    this.#groups = [...groups]
  }

  writeTo(to: PlainWriter): boolean {
    to.list(this.#count)
    for (const group of this.#groups) {
      if (group === undefined) return false
      to.writeBytes(group)
    }
    return true
  }
}

/** The fields of a row that may be long. */
export interface RowLists {
  readonly waits: unknown
  readonly events: unknown
  readonly calls?: unknown
}

export function encodedLists({ sharedWaits: { byId }, mailbox: { items, calls } }: LongData): RowLists {
  return {
    waits: new EncodedList(byId.size, byId.mapGroups(encodeKeys)),
    events: new EncodedList(items.size, items.mapGroups(encodeEvents)),
    calls: calls.size === 0 ? undefined : new EncodedList(calls.size, calls.mapGroups(encodeValues)),
  }
}

/** Writes a row that has encoded lists. Returns false if it is not plain. */
export function writeLongRow(to: PlainWriter, row: readonly unknown[]): boolean {
  to.list(row.length)
  return row.every(field => (field instanceof EncodedList ? field.writeTo(to) : writeValue(to, field)))
}

const writer = plainWriter()

function encodeValues(values: readonly unknown[]): Buffer | undefined {
  try {
    return values.every(value => writeValue(writer, value)) ? writer.since(0) : undefined
  } finally {
    writer.truncate(0)
  }
}

function encodeKeys(_: readonly unknown[], keys: readonly string[]): Buffer | undefined {
  return encodeValues(keys)
}

function encodeEvents(items: readonly { readonly event: unknown }[]): Buffer | undefined {
  return encodeValues(items.map(({ event }) => event))
}

/** Returns false if the value is not plain data. The `true` also refuses symbols as keys, which cannot be stored. */
function writeValue(to: PlainWriter, value: unknown): boolean {
  return to.write(value, limits.payloadDepthMax, true)
}
