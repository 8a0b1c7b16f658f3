import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { plainWriter } from '#actors/codec/codec.ts'
import type { PlainWriter } from '#actors/codec/plain-writer.ts'
import { limits } from '#actors/limits/limits.ts'
import type { RecentCommand } from '#actors/model/record.ts'
import { CACHED_WINDOW_COMMANDS_MIN, RecentWindows } from '#journal/segment/rows.ts'

const A = 'order/a'

function remembered(seq: number, chars = 3): RecentCommand {
  return { commandId: `${seq}`.padEnd(chars, '.'), payload: 'p', seq, position: seq, at: seq, handled: true }
}

const many = (length: number) => Array.from({ length }, (_, at) => remembered(at + 1))

/** A `RecentWindows` that counts the commands it encodes. */
function windows() {
  const seen = { written: 0 }
  const kept = new RecentWindows((to, command) => {
    seen.written++
    return to.item(command)
  })
  return { kept, seen }
}

/** A writer in the middle of a record. */
function writer(behind = 0): PlainWriter {
  const to = plainWriter()
  to.list(1)
  to.reserve(behind)
  return to
}

/** The bytes that `write` produces after `behind` bytes of other data. */
function bytesOf(write: (to: PlainWriter) => boolean, behind = 0): Buffer {
  const to = writer(behind)
  const start = to.length
  assert.ok(write(to))
  return to.since(start)
}

function plainBytes(commands: readonly RecentCommand[]): Buffer {
  return bytesOf(to => commands.every(command => to.item(command)))
}

suite('cached windows of recent commands', () => {
  test('a window that continues the cached one encodes only its newest command', () => {
    const { kept, seen } = windows()
    const first = many(CACHED_WINDOW_COMMANDS_MIN)
    bytesOf(to => kept.write(to, A, first))
    seen.written = 0
    const next = [...first.slice(1), remembered(100)]
    assert.deepEqual(
      bytesOf(to => kept.write(to, A, next)),
      plainBytes(next),
    )
    assert.equal(seen.written, 1)
  })

  test('the bytes are correct after removals at the front or middle, and discarded batches', async () => {
    const move = fc.record({
      goes: fc.nat(12),
      without: fc.option(fc.nat(30), { nil: undefined }),
      chars: fc.integer({ min: 1, max: 40 }),
      isThrownAway: fc.boolean(),
      actor: fc.constantFrom('order/a', 'order/b'),
    })
    await fc.assert(
      fc.property(fc.array(move, { maxLength: 60 }), moves => {
        const { kept } = windows()
        const held = new Map<string, readonly RecentCommand[]>()
        let seq = 0
        for (const { goes, without, chars, isThrownAway, actor } of moves) {
          const before = held.get(actor) ?? many(12)
          const left = before.filter((_, at) => at >= goes % 4 && at !== without)
          const next = [...left, ...Array.from({ length: 1 + (goes % 3) }, () => remembered(++seq, chars))]
          const found = bytesOf(to => kept.write(to, actor, next), goes)
          assert.deepEqual(found, plainBytes(next))
          if (!isThrownAway) held.set(actor, next)
        }
      }),
    )
  })

  test('a window with a command that is not plain leaves the cache unchanged', () => {
    const { kept, seen } = windows()
    const first = many(CACHED_WINDOW_COMMANDS_MIN)
    bytesOf(to => kept.write(to, A, first))
    const error = { name: 'E', message: 'm', details: new Date(0) }
    assert.equal(kept.write(writer(), A, [...first, { ...remembered(100), error }]), false)
    seen.written = 0
    const next = [...first, remembered(101)]
    assert.deepEqual(
      bytesOf(to => kept.write(to, A, next)),
      plainBytes(next),
    )
    assert.equal(seen.written, 1)
  })

  test('at most keptWindowsMax are cached, and an evicted window is encoded again', () => {
    const { kept, seen } = windows()
    const first = many(CACHED_WINDOW_COMMANDS_MIN)
    for (let actor = 0; actor <= limits.keptWindowsMax; actor++)
      bytesOf(to => kept.write(to, `order/${actor}`, first))
    seen.written = 0
    bytesOf(to => kept.write(to, 'order/1', first))
    assert.equal(seen.written, 0)
    bytesOf(to => kept.write(to, 'order/0', first))
    assert.equal(seen.written, first.length)
  })
})
