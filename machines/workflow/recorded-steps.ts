/**
 * The history of a workflow: the outcomes passed to its body, in order, each group with the time and the seed of its entry.
 * Replaying them restores the body.
 *
 * They are the head of the encoded state, to which new outcomes are only appended. So adding one costs the same after ten
 * steps as after ten thousand: successive states share the buffer, and the journal reads and writes only the new part.
 */

import { decode, plainWriter, writeKnown } from '../../actors/codec/codec.js'
import { GrowingBytes } from '../../actors/codec/split-bytes.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
import type { Capacity } from '../../actors/model/formats.js'
import type { WindowContext } from '../common/deterministic-window.js'

/** The outcome of a step. A received event, or a time-out while waiting for one, is an output too. */
export type Outcome =
  /** `call`: the id of the call, if the output is the event of one. */
  | { readonly id: string; readonly output: unknown; readonly call?: string | undefined }
  | { readonly id: string; readonly error: ErrorValue }

export interface Recorded extends WindowContext {
  readonly outcomes: readonly Outcome[]
  /** The code changes that the body asked for here and runs with. */
  readonly patches: readonly string[]
  readonly rules: Rules
  /** Only if the body had queued steps. */
  readonly capacity?: Capacity | undefined
}

/**
 * The rules by which a body runs, named by the format that introduced them. A row is replayed by the rules that it was
 * recorded with. Those of format 1 lose the events of stopped branches and the errors of their `finally` blocks, and stop
 * only the innermost generator that has a step in such a block.
 */
export type Rules = 1 | 5

type Row = [
  at: number,
  seed: number,
  outcomes: [id: string, output: unknown, error?: ErrorValue | null, call?: string][],
  patches?: readonly string[],
  rules?: Rules,
  capacity?: Capacity,
]

const LENGTH_BYTES = 4
const writer = plainWriter()
/** Begins the state of a workflow: a MessagePack extension type that is used for nothing else here. */
export const MARK = Buffer.from([0xd4, 0x77])

export class RecordedSteps {
  static readonly #none = new RecordedSteps(GrowingBytes.of(MARK))
  /** The mark, then the rows. */
  readonly head: GrowingBytes

  constructor(head: GrowingBytes) {
    this.head = head
  }

  static none(): RecordedSteps {
    return RecordedSteps.#none
  }

  get length(): number {
    return this.head.length - MARK.length
  }

  get bytes(): Buffer {
    return this.head.bytes.subarray(MARK.length)
  }

  with({ at, seed, outcomes, patches, rules, capacity }: Recorded): RecordedSteps {
    const rows: Row[2] = outcomes.map(one => {
      if ('error' in one) return [one.id, null, one.error]
      return one.call === undefined ? [one.id, one.output] : [one.id, one.output, null, one.call]
    })
    const row: Row = rules > 1 ? [at, seed, rows, patches, rules] : [at, seed, rows]
    if (rules === 1 && patches.length > 0) row.push(patches)
    if (capacity !== undefined) row.push(capacity)
    writer.truncate(0)
    writer.reserve(LENGTH_BYTES)
    writeKnown(writer, row)
    writer.setUint32(0, writer.length - LENGTH_BYTES)
    return new RecordedSteps(this.head.withWritten(writer))
  }

  read(): Recorded[] {
    const { bytes } = this
    const all: Recorded[] = []
    for (let start = 0; start < bytes.length; ) {
      const end = start + LENGTH_BYTES + bytes.readUInt32LE(start)
      const [at, seed, rows, patches = [], rules = 1, capacity] = decode(
        bytes.subarray(start + LENGTH_BYTES, end),
      ) as Row
      const outcomes = rows.map(([id, output, error, call]): Outcome => {
        if (call !== undefined) return { id, output, call }
        return error ? { id, error } : { id, output }
      })
      all.push({ at, seed, outcomes, patches, rules, capacity })
      start = end
    }
    return all
  }
}
