/** Consumed commands are purged from the command stream, except the message at each shard's position. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 4
const KEYS = Array.from({ length: 12 }, (_, number) => `s-${number}`)
const OFTEN = { commandsPurgeMs: 30, commandsPurgeSpan: 1 }

async function fewAreLeft(jsm: JetStreamManager): Promise<void> {
  await until(async () => {
    const { state } = await jsm.streams.info('PERDURE_COMMANDS')
    return state.messages <= SHARDS ? true : undefined
  })
}

for (const members of [['m1'], ['m1', 'm2']])
  test(`${members.length} member(s) purge consumed commands, and the next owner continues`, async t => {
    const fixture = await RepairFixture.open(t)
    const jsm = await managerOf(await connectionTo(t, fixture.server.url))
    const cluster = { shards: SHARDS }
    const [first] = await Promise.all(members.map(id => fixture.start(id, cluster, OFTEN)))
    assert.ok(first)
    for (let round = 1; round <= 3; round++) {
      await Promise.all(KEYS.map(key => add(first, key, 5)))
      await fewAreLeft(jsm)
    }
    assert.ok((await jsm.streams.info('PERDURE_COMMANDS')).state.first_seq > SHARDS)
    // One shard advances while the others stay at their positions.
    assert.equal(await add(first, 's-0', 30), 45)
    await fewAreLeft(jsm)
    await fixture.stopAll()
    const next = await fixture.start('m9', cluster, OFTEN)
    for (const key of KEYS) assert.equal(await totalOf(next, key), key === 's-0' ? 45 : 15)
    for (const key of KEYS) await add(next, key, 1)
    await fewAreLeft(jsm)
    assert.equal(await totalOf(next, 's-1'), 16)
    assert.deepEqual(fixture.errors, [])
  })
