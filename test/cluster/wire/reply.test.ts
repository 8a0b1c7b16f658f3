import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { encode } from '#actors/codec/codec.ts'
import { TimeoutError } from '#actors/errors/errors.ts'
import type { AppliedCommand, CommandOutcome } from '#actors/ports/inbox.ts'
import { encodeReply, packFrame, readReply } from '#cluster/wire/reply.ts'
import { runs } from '#test/support/effort.ts'

const applied: AppliedCommand = {
  commandId: 'c1',
  position: 9,
  seq: 2,
  version: '1',
  at: 1_700_000_000_000,
  state: Uint8Array.of(1, 2, 3),
  duplicate: false,
  handled: true,
  created: true,
  snapshot: {
    value: { open: 'new' },
    context: { since: new Date(5), items: new Map([['a', 1]]) },
    status: 'active',
    output: undefined,
    error: undefined,
    tags: new Set(['busy']),
  },
}

suite('a reply on the wire', () => {
  test('round-trips every field of an applied command', () => {
    const answer: CommandOutcome = { ok: true, applied }
    assert.deepStrictEqual(readReply(encodeReply(answer)), answer)
    const durability = 'replicated' as const
    const snapshot = {
      ...applied.snapshot,
      value: undefined,
      output: [1],
      error: 'e',
      tags: new Set<string>(),
    }
    const ended: CommandOutcome = {
      ok: true,
      applied: { ...applied, durability, duplicate: true, handled: false, snapshot },
    }
    assert.deepStrictEqual(readReply(encodeReply(ended)), ended)
  })

  test('carries only the data of a snapshot, not its methods', () => {
    const snapshot = Object.assign(Object.create({ matches: () => true }), applied.snapshot, {
      can: () => true,
    })
    assert.deepStrictEqual(readReply(encodeReply({ ok: true, applied: { ...applied, snapshot } })), {
      ok: true,
      applied,
    })
  })

  test('round-trips a dead letter receipt and an error', () => {
    const letter: CommandOutcome = { ok: true, letter: { commandId: 'c1', position: 3, handled: false } }
    assert.deepStrictEqual(readReply(encodeReply(letter)), letter)
    const error = new TimeoutError('order/o-1', 'the answer', 5, 'c1')
    const read = readReply(encodeReply({ ok: false, error }))
    assert.ok(!read.ok)
    const { code, message, retryable, actorId, details } = read.error
    assert.deepStrictEqual(
      { code, message, retryable, actorId, details },
      {
        code: 'Timeout',
        message: error.message,
        retryable: true,
        actorId: 'order/o-1',
        details: { timeoutMs: 5, commandId: 'c1' },
      },
    )
  })

  test('that cannot be encoded becomes an Unavailable error that says why', () => {
    const snapshot = { ...applied.snapshot, context: { call: () => 1 } }
    const read = readReply(encodeReply({ ok: true, applied: { ...applied, snapshot } }))
    assert.ok(!read.ok)
    assert.equal(read.error.code, 'Unavailable')
    assert.match(read.error.message, /context\.call is a function/)
  })

  test('that is malformed is read as an Unavailable error', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array(), fc.jsonValue().map(encode)), bytes => {
        const read = readReply(bytes)
        assert.ok(!read.ok)
        assert.equal(read.error.code, 'Unavailable')
      }),
      { numRuns: runs(5_000) },
    )
    assert.ok(!readReply(packFrame([3, { code: 'toString', message: 'x' }])).ok)
  })
})
