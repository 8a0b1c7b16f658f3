/** The contents read from a segment without fully decoding it match the commit it was made from. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import type { Commit } from '#actors/model/commit.ts'
import { contentsOf, packSegment } from '#journal/segment/segment.ts'
import { anyCharacter } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'

const number = fc.oneof(
  fc.nat(),
  fc.constantFrom(0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 53, -1, -0, 0.5),
  fc.double({ noNaN: true }),
)
const text = fc.oneof(
  fc.string({ unit: anyCharacter, maxLength: 300 }),
  fc.constantFrom('', 'o'.repeat(31), 'o'.repeat(32), 'ö'.repeat(16), 'o'.repeat(255), 'o'.repeat(70_000)),
)
/** Plain values, and values that need the full decoder. */
const value = fc.constantFrom<unknown>('a', { a: 'b' }, new Date(0), -0)

interface Written {
  readonly address: string
  readonly version: string
  readonly at: number
  readonly seq: number
  readonly value: unknown
  readonly persistSnapshot: boolean
}

const written: fc.Arbitrary<Written> = fc.record({
  address: text,
  version: text,
  at: number,
  seq: number,
  value,
  persistSnapshot: fc.boolean(),
})

describe('the contents of a segment', () => {
  it('are those of its commit', async () => {
    await fc.assert(
      fc.property(fc.uniqueArray(written, { selector: one => one.address, maxLength: 40 }), all => {
        const commit = new CommitMaker().make(
          all.map(({ address, version, at, seq, value, persistSnapshot }) => ({
            address,
            at,
            persistSnapshot,
            record: { version, seq },
            entry: { seq, value },
            index: { value },
          })),
        )
        assert.deepEqual(contentsOf(packSegment(1, commit)), headsOf(commit))
      }),
      { numRuns: runs(500) },
    )
  })
})

function headsOf({ entries, records, letters, resolvedLetters }: Commit) {
  return {
    entries: entries.map(({ address, seq }) => ({ address, seq })),
    records: records.map(({ record, index, persistSnapshot }) => {
      const { address, version, seq, position, at, status } = record
      return { record: { address, version, seq, position, at, status }, index, persistSnapshot }
    }),
    letters,
    resolvedLetters,
  }
}
