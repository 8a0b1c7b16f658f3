/** A schedule in a cluster: a client sets it, each tick starts one actor, and it continues when its owner leaves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shardOf } from '../../../cluster/shard-of.js'
import { SCHEDULE_TYPE } from '../../../machines/index.js'
import { connect, defineActor } from '../../../runtime/index.js'
import { startNatsServer } from '../../../runtime/testing/nats-server/start-server.js'
import { patient } from '../../support/patience.js'
import { runningMember } from '../../support/running-member.js'
import { until } from '../../support/until.js'

const SHARDS = 4
const report = defineActor({
  type: 'report',
  version: '1',
  store: { context: (input: { at: number }) => ({ at: input.at }), on: {} },
})

test("each tick starts one actor, across a change of the schedule's owner", async t => {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'ticking' }
  const members = await Promise.all(
    ['a', 'b'].map(member => runningMember(t, [report], { ...cluster, member })),
  )
  const client = await connect({ ...cluster, actors: [report], limits: patient })
  t.after(async () => {
    await client.close()
    await server.stop()
  })
  const ticks = async () => {
    const found: number[] = []
    for await (const { key } of client.list(report)) found.push(Date.parse(key.slice('often-'.length)) / 1000)
    return found.sort((one, other) => one - other)
  }
  await client.schedule('often', {
    cron: '* * * * * *',
    start: report,
    input: {},
    missed: 'all',
    overlap: 'allow',
  })
  const before = await until(async () => ((await ticks()).length > 2 ? ticks() : undefined))

  const shard = shardOf(`${SCHEDULE_TYPE}/often`, SHARDS)
  const owner = await until(() => members.find(member => member.owned.includes(shard)))
  await owner.stop()
  // Ticks start actors on different shards, so a later one may be listed before an earlier one.
  const found = await until(async () => {
    const listed = await ticks()
    assert.ok(listed.at(-1)! - listed[0]! < listed.length, `a tick is missing: ${listed}`)
    return listed.length > before.length + 3 ? listed : undefined
  })
  assert.deepEqual(
    found,
    found.map((_, n) => found[0]! + n),
    'no tick is left out, none is there twice',
  )
})
