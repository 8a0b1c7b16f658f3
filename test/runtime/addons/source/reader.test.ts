/** How long a reader delays its answer to a member that only asks whether the source has stopped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { UnavailableError } from '#actors/errors/errors.ts'
import { OUTAGE_MS, type ReaderDeps, SourceReader } from '#runtime/addons/source/reader.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

/** A reader whose last progress was at the time 0, and whose every attempt fails. */
function fixture() {
  const clock = new VirtualClock(0)
  const assertOpen = () => {
    throw new UnavailableError('the link is closed')
  }
  const reader = new SourceReader({
    options: { name: 'orders', stream: 'ORDERS' },
    shards: {},
    home: { journal: { taken: () => [] }, host: { sourceIntake: { assertOpen } } },
    service: { clock },
  } as unknown as ReaderDeps)
  /** Asks the reader, and resolves with its answer and the time of that answer. */
  const ask = async (meanwhile = () => {}) => {
    let answer: [string, number] | undefined
    void reader.stateSince(0).then(state => {
      answer = [state, clock.now()]
    })
    meanwhile()
    do await nextTurn()
    while (answer === undefined && clock.ring(Number.POSITIVE_INFINITY))
    return answer
  }
  return { clock, reader, ask }
}

test('a working reader answers at each full second, and a silent one as soon as its outage is 2 s old', async () => {
  const { clock, ask } = fixture()
  clock.moveTo(700)
  assert.deepEqual(await ask(), ['behind', 1_000])
  assert.deepEqual(await ask(), ['behind', 2_000])
  assert.deepEqual(await ask(), ['interrupted', OUTAGE_MS + 1])
  assert.deepEqual(await ask(), ['interrupted', OUTAGE_MS + 1])
})

test('a reader that fails answers at once', async () => {
  const { reader, ask } = fixture()
  assert.deepEqual(await ask(() => void reader.run()), ['interrupted', 0])
  reader.stop()
})

test('a reader that stops answers at once', async () => {
  const { reader, ask } = fixture()
  assert.deepEqual(await ask(() => reader.stop()), ['behind', 0])
})
