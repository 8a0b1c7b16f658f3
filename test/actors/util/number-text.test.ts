import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { inBase36, inDecimal } from '#actors/util/number-text.ts'
import { runs } from '#test/support/effort.ts'

for (const [format, radix, max] of [
  [inBase36, 36, 2 ** 32 - 1],
  [inDecimal, 10, Number.MAX_SAFE_INTEGER],
] as const)
  test(`a number in base ${radix} has the text that toString gives`, async () => {
    const examples: [number][] = [[max]]
    for (let power = 1; power < max; power *= radix) examples.push([power - 1], [power], [power + 1])
    await fc.assert(
      fc.property(fc.integer({ min: 0, max }), number =>
        assert.equal(format(number), number.toString(radix)),
      ),
      { seed: 1, numRuns: runs(40_000), examples },
    )
  })
