/**
 * The history of a workflow: the outcomes passed to its body, in order, each group with the time and the seed of its entry.
 * Replaying them restores the body.
 *
 * Stored as bytes to which new outcomes are only appended. So adding one costs the same after ten steps as after a
 * thousand: successive states share the buffer, and the journal writes only the new part.
 */
import { decode, encode } from '../../actors/codec/codec.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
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
]

const LENGTH_BYTES = 4
const FIRST_BYTES = 512

export class RecordedSteps {
  /** Buffer shared by successive states. Only the state that ends at `filled` may append in place. */
  readonly #shared: { buffer: Buffer; filled: number }
  readonly length: number

  private constructor(shared: { buffer: Buffer; filled: number }, length: number) {
    this.#shared = shared
    this.length = length
  }

  static none(): RecordedSteps {
    return new RecordedSteps({ buffer: Buffer.alloc(0), filled: 0 }, 0)
  }

  static of(bytes: Uint8Array): RecordedSteps {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    // Marked as full, so that nothing is appended in place: the buffer may be part of a larger one.
    return new RecordedSteps({ buffer, filled: Number.POSITIVE_INFINITY }, bytes.length)
  }

  get bytes(): Buffer {
    return this.#shared.buffer.subarray(0, this.length)
  }

  with({ at, seed, outcomes, patches, rules }: Recorded): RecordedSteps {
    const rows: Row[2] = outcomes.map(one => {
      if ('error' in one) return [one.id, null, one.error]
      return one.call === undefined ? [one.id, one.output] : [one.id, one.output, null, one.call]
    })
    const row: Row = [at, seed, rows]
    if (patches.length > 0 || rules > 1) row.push(patches)
    if (rules > 1) row.push(rules)
    const bytes = encode(row)
    const length = this.length + LENGTH_BYTES + bytes.length
    const shared = this.#withCapacity(length)
    shared.buffer.writeUInt32LE(bytes.length, this.length)
    shared.buffer.set(bytes, this.length + LENGTH_BYTES)
    shared.filled = length
    return new RecordedSteps(shared, length)
  }

  #withCapacity(length: number): { buffer: Buffer; filled: number } {
    if (this.#shared.filled === this.length && length <= this.#shared.buffer.length) return this.#shared
    const buffer = Buffer.allocUnsafeSlow(Math.max(FIRST_BYTES, length * 2))
    buffer.set(this.bytes)
    return { buffer, filled: this.length }
  }

  read(): Recorded[] {
    const { bytes } = this
    const all: Recorded[] = []
    for (let start = 0; start < bytes.length; ) {
      const end = start + LENGTH_BYTES + bytes.readUInt32LE(start)
      const [at, seed, rows, patches = [], rules = 1] = decode(
        bytes.subarray(start + LENGTH_BYTES, end),
      ) as Row
      const outcomes = rows.map(([id, output, error, call]): Outcome => {
        if (call !== undefined) return { id, output, call }
        return error ? { id, error } : { id, output }
      })
      all.push({ at, seed, outcomes, patches, rules })
      start = end
    }
    return all
  }
}
