/** Which commands of a source a shard takes, and which it drops as repeats. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InboxPosition } from '#actors/model/commit.ts'
import { isAfter, LETTER_INDEX, markAfter, markIn, markPosition } from '#actors/model/source.ts'

/** Returns a function that offers messages, written as `sequence@time`, to a new shard, and returns those that were taken. */
function shard(): (messages: string, generation?: number) => string {
  let positions: InboxPosition[] = []
  const takes = (message: string, generation: number): boolean => {
    const [sequence, time] = message.split('@')
    const offset = { sequence: Number(sequence), index: 0, time: time!.padStart(19, '1') }
    const mark = markIn(positions, 'orders', generation)
    if (!isAfter(offset, mark)) return false
    positions = [markPosition('orders', generation, markAfter(offset, mark))]
    return true
  }
  return (messages, generation = 1) =>
    messages
      .split(' ')
      .filter(message => takes(message, generation))
      .join(' ')
}

test("each message is taken once, also if the server's clock stood still or went back", () => {
  const offer = shard()
  assert.equal(offer('1@50 2@50 3@40'), '1@50 2@50 3@40')
  assert.equal(offer('1@50 2@50 3@40 4@41'), '4@41')
})

test('after a truncation, new messages are taken once, and the lost ones are not taken again from a former reader', () => {
  const offer = shard()
  offer('1@10 2@20 3@30 4@40')
  assert.equal(offer('1@10 2@50 3@50'), '2@50 3@50')
  assert.equal(offer('3@30 4@40'), '')
  assert.equal(offer('1@10 2@50 3@50 4@60'), '4@60')
})

test('after a second truncation, the messages that the first has lost are still not taken again', () => {
  const offer = shard()
  offer('1@10 2@20 3@30 4@40')
  assert.equal(offer('2@50 2@60'), '2@50 2@60')
  assert.equal(offer('3@30 4@40 2@50'), '')
})

test('a new generation begins again, and shuts out the readers of the former', () => {
  const offer = shard()
  offer('1@10 2@20')
  assert.equal(offer('1@10', 2), '1@10')
  assert.equal(offer('3@30'), '')
})

test('after a truncation, a clock that goes back hides no new message', () => {
  const offer = shard()
  offer('1@10 2@20 3@30')
  assert.equal(offer('2@50 3@51 4@25 5@26'), '2@50 3@51 4@25 5@26')
  assert.equal(offer('3@30 2@50 3@51 4@25 5@26'), '')
})

test("a shard's last command of a message marks all its commands, but not its dead letter", () => {
  const first = { sequence: 1, index: 0, time: '1'.repeat(19) }
  const after = (isLast: boolean) => markAfter({ ...first, isLast }, markIn([], 'orders', 1))
  assert.equal(isAfter({ ...first, index: 1 }, after(false)), true)
  assert.equal(isAfter({ ...first, index: 1 }, after(true)), false)
  assert.equal(isAfter({ ...first, index: LETTER_INDEX }, after(true)), true)
})

test('the sequence of a truncation is stored', () => {
  const mark = { sequence: 2, index: 0, time: '50', truncatedAt: '30', truncatedSequence: 3 }
  assert.equal(markPosition('orders', 1, mark).hash, '1:50:30:3')
})
