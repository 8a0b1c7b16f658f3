/** Commands that wait for a named state with `until`, while the owner is killed before the state is reached. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { pressOf, runsIn } from '#test/support/press.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const PROGRAM = new URL('../../support/press-member.ts', import.meta.url)
const KEYS = Array.from({ length: 8 }, (_, n) => `p-${n}`)

test('the next owner answers a waiting caller, and the command is applied once', async t => {
  const members = new ChildMembers(t, PROGRAM)
  const { directory } = members
  const { url } = await serverFor(t)
  const cluster = { servers: url, name: 'waited', shards: 4 }
  const start = (member: string) => members.start(member, { directory, cluster: { ...cluster, member } })
  await start('a')
  const press = pressOf(directory, 'client')
  const client = await connect({ actors: [press], servers: url, name: cluster.name, limits: testLimits })
  t.after(() => client[Symbol.asyncDispose]())
  const waiting = KEYS.map(key =>
    client.actor(press, key).start({ key }, { until: 'plain.over', timeoutMs: TIMEOUT_MS }),
  )
  await until(() => runsIn(directory).length >= 2 * KEYS.length || undefined)
  await members.end('a', 'SIGKILL')
  await start('b')
  writeFileSync(join(directory, 'done'), '')
  for (const { id, snapshot, created } of await Promise.all(waiting)) {
    assert.deepEqual([snapshot.value.plain, snapshot.context.plain, created], ['over', 'b', true], id)
  }
  for (const key of KEYS) {
    const kinds: string[] = []
    for await (const { command } of client.actor(press, key).history()) kinds.push(command.kind)
    assert.deepEqual(
      kinds.filter(kind => kind === 'start'),
      ['start'],
      key,
    )
  }
})
