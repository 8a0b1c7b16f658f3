/** Lags are counted side by side, and within a deadline. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { LagCounter } from '#runtime/api/verbs/system/lag.ts'

test('slow pages give partial lags, and the next request continues', async () => {
  let elapsed = 0
  async function readSlowly(type: string, after: string) {
    elapsed = await turn(elapsed + 200)
    const offset = `${Number.parseInt(after, 10) + 1}.0`
    const event = { offset, address: `${type}/1`, seq: 1, at: 1, event: { type: 'PAID' } }
    return { events: [event], offset, isLast: offset === '5.0' }
  }
  const counter = new LagCounter(readSlowly, { elapsed: () => elapsed })
  const counts = { handled: 0, deadLettered: 0, pending: 0, retrying: 0 }
  const groups = [...'abc'].map(name => ({
    name,
    address: `perdure:group/${name}`,
    type: 'order',
    offset: '0.0',
    ...counts,
  }))
  const readLags = async () => (await counter.withLag(groups)).map(({ lag }) => lag)
  assert.deepEqual(await readLags(), Array(3).fill({ unread: 3, isPartial: true, oldestAt: 1 }))
  assert.deepEqual(await readLags(), Array(3).fill({ unread: 5, isPartial: false, oldestAt: 1 }))
})
