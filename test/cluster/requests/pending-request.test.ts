import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { packReplies, replyBytes, unpackReplies } from '#cluster/requests/pending-request.ts'
import { runs } from '#test/support/effort.ts'

const answer = fc.record({
  token: fc.stringMatching(/^\+[0-9a-z]{1,12}$/),
  body: fc.uint8Array({ maxLength: 300 }),
})

function unpacked(bytes: Uint8Array): { token: string; body: number[] }[] {
  const taken: { token: string; body: number[] }[] = []
  unpackReplies(bytes, (token, body) => taken.push({ token, body: [...body] }))
  return taken
}

suite('a group of replies', () => {
  test('round-trips its replies in order, and has the predicted length', async () => {
    await fc.assert(
      fc.property(fc.array(answer, { maxLength: 30 }), answers => {
        const bytes = packReplies(answers)
        assert.equal(
          bytes.length,
          answers.reduce((sum, one) => sum + replyBytes(one), 0),
        )
        assert.deepEqual(
          unpacked(bytes),
          answers.map(({ token, body }) => ({ token, body: [...body] })),
        )
      }),
      { numRuns: runs(500) },
    )
  })

  test('that is truncated yields only its complete replies', async () => {
    await fc.assert(
      fc.property(fc.array(answer, { minLength: 1, maxLength: 5 }), fc.nat(), (answers, at) => {
        const bytes = packReplies(answers)
        const whole = unpacked(bytes)
        const cut = unpacked(bytes.subarray(0, at % bytes.length))
        assert.deepEqual(cut, whole.slice(0, cut.length))
        assert.ok(cut.length < whole.length)
      }),
      { numRuns: runs(500) },
    )
  })

  test('of arbitrary bytes is read without throwing', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), bytes => {
        unpacked(bytes)
      }),
      { numRuns: runs(2_000) },
    )
  })
})
