/**
 * Messages between shards and published events while the log is purged and members start from checkpoints: each is delivered
 * once, however often the receiver starts with an empty disk.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { tally, tillOf } from '#test/support/faults/till.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 4
const TILLS = 6
const TALLIES = 5
const LIMITS = { checkpointCheckMs: 50, checkpointEntriesMin: 5, logPurgeSpan: 1, commandsPurgeMs: 100 }
const names = namesOf()
const till = tillOf()

/** Sends commands to tills. Each makes its till send a message to a tally, usually in another shard. */
async function tell(member: ClusterMember, from: number, to: number): Promise<void> {
  for (let n = from; n < to; n++)
    await member.actor(till, `t-${n % TILLS}`).ask({ type: 'ADD', tally: `y-${n % TALLIES}` })
}

async function heardBy(member: ClusterMember): Promise<number> {
  const snapshots = await Promise.all(
    Array.from({ length: TALLIES }, (_, n) => member.actor(tally, `y-${n}`).getSnapshot()),
  )
  return snapshots.reduce((sum, one) => sum + (one?.context.heard ?? 0), 0)
}

test('commands between shards are delivered once when members start from checkpoints', async t => {
  const fixture = await RepairFixture.open(t, [till, tally])
  const connection = await connectionFor(t, fixture.server.url)
  const inLog = async (filter: string) => {
    const info = await connection.jsm.streams.info(names.journalStream, { subjects_filter: filter })
    return Object.values(info.state.subjects ?? {}).reduce((sum, count) => sum + count, 0)
  }
  try {
    let told = 0
    for (const id of ['m1', 'm2', 'm3']) {
      const member = await fixture.start(id, { shards: SHARDS }, LIMITS)
      await tell(member, told, told + 40)
      told += 40
      await until(async () => (await heardBy(member)) === told || undefined)
      // Wait for purges: of the messages that shards have read (except at their positions), and of the events that were
      // copied to their stream (except the last).
      await until(async () => {
        await tell(member, told, told + 1)
        told++
        const sent = await inLog(`${names.name}.j.*.*.send.>`)
        const published = await inLog(names.publishedOfAll)
        return sent <= told / 2 && published <= told / 2 ? true : undefined
      })
      await until(async () => (await heardBy(member)) === told || undefined)
      await fixture.stop(id)
      await rm(fixture.path(id), { recursive: true, maxRetries: 20 })
    }
    // The server copies events from the log to their stream after the commit.
    const events = await until(async () => {
      const { messages } = (await connection.jsm.streams.info(names.eventsStream)).state
      return messages >= told ? messages : undefined
    })
    assert.equal(events, told)
    const last = await fixture.start('m4', { shards: SHARDS }, LIMITS)
    assert.equal(await heardBy(last), told)
    const floors = new LogFloors(connection, { names })
    const raised = await Promise.all([0, 1, 2, 3].map(shard => floors.get(shard)))
    assert.ok(
      raised.some(one => one !== undefined),
      'some shards could only begin with a checkpoint',
    )
    assert.deepEqual(fixture.errors, [])
  } finally {
    await fixture.stopAll()
  }
})
