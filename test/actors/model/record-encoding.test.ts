/** A record that shares its state and lists is stored, copied and shown like the plain one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { copyKnown, decode, encode, toJson } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { NO_HEAD, SplitBytes } from '#actors/codec/split-bytes.ts'
import { type ActorRecord, type Invocation, plainRecord, type Task, withTask } from '#actors/model/record.ts'
import { withItem } from '#actors/util/shared-list.ts'

function sharedRecord(output: unknown): ActorRecord {
  const numbers = [...Array(100).keys()]
  const tasks = numbers.map((input): Task => ({ input, attempt: 1, state: 'queued' }))
  const invocations: Invocation[] = numbers.map(epoch => ({
    id: `i${epoch}`,
    src: 'work',
    epoch,
    startedAt: 0,
    position: 1,
    deadlineAt: 9,
    tasks,
  }))
  const children = numbers.map(epoch => ({ id: `c${epoch}`, src: 'kid', epoch }))
  const done: Task = { input: undefined, attempt: 1, state: 'done', output }
  return {
    ...{ address: 'job/1', incarnation: 1, version: '1', seq: 2, position: 2, at: 0, status: 'active' },
    ...{ timers: [], epoch: 100, timer: 0, recent: [] },
    state: new SplitBytes(NO_HEAD.with(Uint8Array.of(1, 2)), Uint8Array.of(3)),
    invocations: withItem(invocations, withTask(invocations[7]!, 50, done)),
    children: withItem(children, { id: 'last', src: 'kid', epoch: 100 }),
  }
}

for (const [kind, output] of Object.entries({ plain: 'text', special: new Date(5) }))
  test(`a shared record with a ${kind} output has the bytes, copy, JSON and digest of the plain record`, () => {
    const record = sharedRecord(output)
    const plain = plainRecord(record)
    assert.ok(!Array.isArray(record.invocations) && !Array.isArray(record.children))
    assert.equal(plain.invocations[7]!.tasks[50]!.output, output)
    assert.deepEqual(encode(record.invocations), encode(plain.invocations))
    assert.deepEqual(decode(encode(record)), plain)
    assert.deepEqual(copyKnown(record), plain)
    assert.equal(toJson(record), toJson(plain))
    assert.equal(digest(record), digest(plain))
  })
