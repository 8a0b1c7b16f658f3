/** The servers copy events from the log to `EVENTS` after a command was acknowledged. Here the copy is held back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { add, counter } from '#test/contracts/client.contract.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { until } from '#test/support/until.ts'

test('a listener does not hear an earlier event that is copied after it subscribed', async t => {
  const { url } = await serverFor(t)
  const member = await runningMember(t, [counter], { servers: url, name: 'late', shards: 1 })
  const { streams } = await managerOf(await connectionTo(t, url))
  const { sources } = (await streams.info('LATE_EVENTS')).config
  await streams.update('LATE_EVENTS', { sources: [] })

  const actor = member.actor(counter, 'c')
  await actor.send(add(1))
  const heard: number[] = []
  const subscription = actor.on('ADDED', event => void heard.push(event.n))
  await actor.send(add(2))
  assert.equal((await streams.info('LATE_EVENTS')).state.messages, 0)
  await streams.update('LATE_EVENTS', { sources })
  await until(() => heard.includes(2) || undefined)
  subscription.unsubscribe()
  assert.deepEqual(heard, [2])
  await member.stop()
})
