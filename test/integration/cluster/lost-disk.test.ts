/** What docs/operate/backup.md says that a member's lost disk costs: nothing. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, defineMachine } from '#runtime/index.ts'
import { all } from '#test/support/bank.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { CounterLoad } from '#test/support/counter-load.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { apiOf } from '#test/support/source-fixture.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until, untilCostly } from '#test/support/until.ts'

const counter = defineMachine({ machine: counterMachine, version: '1' })
const COUNTERS = 16

test('one of two members loses its disk under load, and no acknowledged command is lost', async t => {
  const members = new ChildMembers(t, new URL('../../support/counter-member.ts', import.meta.url))
  const { url: servers } = await serverFor(t)
  const pathOf = (member: string) => join(members.directory, member)
  const start = (member: string) =>
    members.start(member, {
      path: pathOf(member),
      limits: testLimits,
      cluster: { servers, member, shards: 4 },
    })
  for (const member of 'ab') await start(member)
  await using client = await connect({ actors: [counter], servers, limits: testLimits })
  const bothOwnShards = () =>
    untilCostly(async () => {
      const { shards } = (await apiOf(client).system()).cluster!
      return (
        shards
          .map(({ owner }) => owner)
          .toSorted()
          .join('') === 'aabb' || undefined
      )
    })
  await bothOwnShards()
  for (let n = 0; n < COUNTERS; n++) await client.actor(counter, `c-${n}`).start({ from: 0 })

  let acknowledged = 0
  const load = new CounterLoad(t, { counters: COUNTERS, everyMs: 20, phase: 'all' })
  const asking = load.run(async key => {
    await client.actor(counter, key).ask({ type: 'ADD', n: 1 }, { timeoutMs: TIMEOUT_MS })
    acknowledged++
  })
  const acknowledgeMore = (goal = acknowledged + 100) => until(() => acknowledged >= goal || undefined)
  await acknowledgeMore()
  await members.end('a', 'SIGKILL')
  rmSync(pathOf('a'), { recursive: true })
  // Every shard answers again before a supervisor starts the member on a new disk.
  for (const key of load.asked.keys()) await until(() => client.actor(counter, key).getSnapshot())
  await start('a')
  await bothOwnShards()
  await acknowledgeMore()
  load.end()
  await asking

  assert.deepEqual(load.failures, [])
  for (const [key, asked] of load.asked) {
    const actor = client.actor(counter, key)
    assert.equal((await actor.getSnapshot())?.context.n, asked)
    assert.equal((await untilCostly(() => all(actor.history()))).length, 1 + asked)
  }
  t.diagnostic(`${acknowledged} acknowledged commands, none lost`)
})
