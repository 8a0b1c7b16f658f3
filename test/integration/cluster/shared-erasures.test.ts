/** Concurrent erasures share their checkpoints, and each still returns only when its bytes are gone. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Gathering } from '#actors/ports/gathering.ts'
import { StreamErasure } from '#cluster/index.ts'
import { ClusterErasure } from '#runtime/hosts/member/api/cluster-erasure.ts'
import { person } from '#test/support/note-taker.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { filesExceptIndexesWith, filesWith } from '#test/support/stored-text.ts'
import { inspectionLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

test('forty erasures share a purge, but one that comes after its padding gets the next', async t => {
  const fixture = await RepairFixture.open(t, [person])
  // Each erasure is made once. For a user, a late reply of NATS is an error that says to repeat the erasure.
  const a = await fixture.start('a', { shards: 1 }, inspectionLimits)
  const b = await fixture.start('b', { shards: 1 }, inspectionLimits)
  await until(
    () =>
      [a, b].every(
        ({ membership, owned, shards }) =>
          membership.members().length === 2 &&
          shards.length === 1 &&
          owned.join() === [...membership.wanted().own].join(),
      ) || undefined,
  )
  await a.consumerGroup('mail', person)
  const note = (key: string) => a.actor(person, key).send({ type: 'NOTE', text: key })
  const erase = (key: string) => b.actor(person, key).erase({ wait: true })
  const keys = Array.from({ length: 40 }, (_, n) => `secret-${n}`)
  await Promise.all([...keys, 'bob'].map(note))

  const { purge } = StreamErasure.prototype
  let late: Promise<unknown> | undefined
  const purges = t.mock.method(StreamErasure.prototype, 'purge')
  purges.mock.mockImplementationOnce(async function (this: StreamErasure, marks) {
    await note('secret-late')
    const erasures = t.mock.method(ClusterErasure.prototype, 'eraseCopies').mock
    const cleanings = t.mock.method(Gathering.prototype, 'join').mock
    late = erase('secret-late')
    // This purge goes on only once the late erasure has cleaned the members' copies, and so has asked for a purge.
    await until(() => erasures.calls.find(({ arguments: [root] }) => root === 'person/secret-late'))
    await Promise.all(cleanings.calls.map(({ result }) => result))
    await turn()
    await purge.call(this, marks)
  })
  await Promise.all(keys.map(erase))
  await late
  assert.ok([2, 3].includes(purges.mock.callCount()), `${purges.mock.callCount()} purges`)
  for (const place of [fixture.path('a'), fixture.path('b'), fixture.server.storeDir])
    assert.deepEqual(filesExceptIndexesWith(place, 'secret-'), [])
  assert.equal((await b.actor(person, 'bob').getSnapshot())?.context.notes, 1)

  purges.mock.mockImplementationOnce(() => Promise.reject(new Error('no space')))
  await assert.rejects(erase('bob'), /may still hold copies \(no space\)/)
  assert.deepEqual(await erase('bob'), { existed: false })
  await fixture.stopAll()
})

test('two erasures of one actor at the same time both succeed', async t => {
  const fixture = await RepairFixture.open(t, [person])
  const ann = (await fixture.start('a', { shards: 1 })).actor(person, 'ann')
  await Promise.all(Array.from({ length: 20 }, () => ann.send({ type: 'NOTE', text: 'secret-note' })))
  await Promise.all([ann.erase({ wait: true }), ann.erase({ wait: true })])
  assert.deepEqual(filesWith(fixture.server.storeDir, 'secret-note'), [])
  await fixture.stopAll()
})
