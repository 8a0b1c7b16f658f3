/** Binary patches reproduce the exact bytes, and are small when little changed. */

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { joined, NO_HEAD, SplitBytes, type StateBytes } from '#actors/codec/split-bytes.ts'
import { patched, patchedState, patchOf } from '#journal/segment/patch.ts'
import { runs } from '#test/support/effort.ts'

const text = (length: number) => Buffer.alloc(length, Array.from({ length: 900 }, (_, n) => `${n},`).join(''))

const edit = fc.record({
  at: fc.nat(50_000),
  removed: fc.nat(300),
  added: fc.uint8Array({ maxLength: 300 }),
})

describe('a patch', () => {
  it('reproduces the new bytes, for any number and position of edits', async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(text(40_000), Buffer.alloc(40_000, 'n'), Buffer.alloc(10), Buffer.alloc(0)),
        fc.array(edit, { maxLength: 12 }),
        (before, edits) => {
          let after = before
          for (const { at, removed, added } of edits)
            after = Buffer.concat([after.subarray(0, at), added, after.subarray(at + removed)])
          const patch = patchOf(before, after)
          if (patch === undefined) return
          assert.deepEqual(patched(before, patch), after)
          assert.ok(patch.length * 2 <= after.length)
        },
      ),
      { numRuns: runs(300) },
    )
  })

  it('is short for a large state whose beginning and end change', () => {
    const before = Buffer.concat([
      Buffer.from('scoring {orderId: 7, note: '),
      text(100_000),
      Buffer.from('}'),
    ])
    const after = Buffer.concat([
      Buffer.from('charging {orderId: 7, note: '),
      text(100_000),
      Buffer.from(', risk: 0.5}'),
    ])
    const patch = patchOf(before, after)
    assert.ok(patch !== undefined && patch.length < 200, `${patch?.length} bytes`)
    assert.deepEqual(patched(before, patch), after)
  })

  it('is also short for highly repetitive bytes', () => {
    const before = Buffer.concat([Buffer.from('a'), Buffer.alloc(100_000, 'n'), Buffer.from('z')])
    const after = Buffer.concat([Buffer.from('bcd'), Buffer.alloc(100_000, 'n'), Buffer.from('yz')])
    const patch = patchOf(before, after)
    assert.ok(patch !== undefined && patch.length < 400, `${patch?.length} bytes`)
    assert.deepEqual(patched(before, patch), after)
  })

  it('between split states gives the same bytes from a split and from a whole base, also after a discarded step', async () => {
    const step = fc.record({ appended: fc.uint8Array({ maxLength: 300 }), edit, isDiscarded: fc.boolean() })
    const property = fc.property(fc.array(step, { minLength: 5 }), steps => {
      let before = new SplitBytes(NO_HEAD.with(text(8_000)), text(600))
      let copy: StateBytes = Buffer.from(before.bytes)
      for (const { appended, edit, isDiscarded } of steps) {
        const at = edit.at % 600
        const tail = Buffer.concat([
          before.tail.subarray(0, at),
          edit.added,
          before.tail.subarray(at + edit.removed),
        ])
        const after = new SplitBytes(before.head.with(appended), tail)
        const expected = Buffer.concat([before.head.bytes, appended, tail])
        const patch = patchOf(before, after)!
        const made = patchedState(copy, patch)
        for (const one of [after, made, patched(Buffer.from(before.bytes), patch)])
          assert.equal(Buffer.compare(joined(one), expected), 0)
        assert.equal(after.head.sha256(tail), hash('sha256', expected))
        if (!isDiscarded) [before, copy] = [after, made]
      }
    })
    await fc.assert(property, { seed: 1, numRuns: runs(50) })
  })

  it('is not made when the bytes have little in common', () => {
    assert.equal(patchOf(text(40_000), Buffer.alloc(40_000, 'x')), undefined)
  })
})
