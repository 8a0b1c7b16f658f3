/**
 * A command that kills its process, in a cluster: it kills one member after another until it is given up. No other
 * command is affected.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PerdureError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { SUSPENDING_CRASHES } from '#runtime/core/engine/step/calls/crash-counts.ts'
import { isSoak } from '#test/support/effort.ts'
import { counter, unborn, worker } from '#test/support/faulty-actors.ts'
import { FaultyMembers } from '#test/support/faulty-members.ts'
import { until } from '#test/support/until.ts'

const MEMBERS = ['m0', 'm1', 'm2']
/** Those that start again with the fix. */
const FIXED = isSoak ? MEMBERS : MEMBERS.slice(1, 2)
const SHARDS = 4
const INNOCENT = 24

const outcome = (error: unknown) => (error instanceof PerdureError ? error.code : String(error))

test('a command that kills its process becomes the only dead letter; a redrive works once fixed', async t => {
  const members = await FaultyMembers.on(t, { name: 'poison', shards: SHARDS, removesDead: true })
  for (const member of MEMBERS) await members.start(member)
  const client = await members.client()
  const { api, reach } = await members.reach()

  const poisoned = client.actor(counter, 'poisoned')
  await poisoned.ask({ type: 'ADD' }, { id: 'first' })
  const keys = Array.from({ length: INNOCENT }, (_, n) => `c-${n}`)
  const shard = reach.client.shardOf('counter/poisoned')
  const near = keys.filter(key => reach.client.shardOf(`counter/${key}`) === shard)
  assert.ok(near.length > 0 && near.length < INNOCENT, `${near.length} of the same shard`)
  // Other commands are sent along with it, to its shard and to others: two per actor, which must stay in order.
  const [bad, ...good] = await Promise.all([
    poisoned.ask({ type: 'BOOM' }, { id: 'boom' }).then(() => 'applied', outcome),
    ...keys.flatMap(key =>
      [1, 2].map(n => client.actor(counter, key).ask({ type: 'ADD' }, { id: `${key}-${n}` })),
    ),
    poisoned.ask({ type: 'ADD' }, { id: 'last' }),
  ])
  assert.equal(bad, 'StepFailed')
  assert.deepEqual(
    good.slice(0, -1).map(one => one.snapshot.context.n),
    keys.flatMap(() => [1, 2]),
  )
  assert.equal(good.at(-1)!.snapshot.context.n, 2, 'the poisoned actor lives on, as it was before')
  assert.equal(members.deaths.length, limits.poisonAttemptsMax, members.deaths.join())

  const letters = await until(() => api.deadLetters({}))
  assert.deepEqual(
    letters.map(({ id, command, error }) => [id.split('.')[0], (command as Command).commandId, error.name]),
    [[`${shard}`, 'boom', 'Poisonous']],
  )
  for (const key of ['poisoned', ...keys]) {
    const entries = await until(() => api.history({ address: `counter/${key}` }))
    const expected =
      key === 'poisoned'
        ? ['first.start applied', 'first applied', 'boom failed', 'last applied']
        : [`${key}-1.start applied`, `${key}-1 applied`, `${key}-2 applied`]
    assert.deepEqual(
      entries.map(entry => `${entry.command.commandId} ${entry.outcome}`),
      expected,
    )
  }

  const deaths = members.deaths.length
  await members.stop()
  for (const member of FIXED) await members.start(member, { FAULT_FIXED: 'yes' })
  await until(() => api.retryDeadLetter({ id: letters[0]!.id }))
  assert.equal((await until(() => poisoned.getSnapshot()))?.context.n, 100)
  assert.deepEqual(await until(() => api.deadLetters({})), [])
  assert.equal(members.deaths.length, deaths)
})

test('an activity that kills one member after another suspends only its actor, which a retry resumes once fixed', async t => {
  const members = await FaultyMembers.on(t, { name: 'suspending', shards: SHARDS })
  for (const member of MEMBERS) await members.start(member)
  const client = await members.client()
  const { api } = await members.reach()
  const innocent = Array.from({ length: INNOCENT }, (_, n) => `w-${n}`)
  await Promise.all(['deadly', ...innocent].map(arg => client.actor(worker, arg).start({ arg }, { id: arg })))
  const resultOf = async (arg: string) =>
    (await until(() => client.actor(worker, arg).waitFor('done', { timeoutMs: 10_000 }))).context.result
  const suspended = async () => (await api.list({ quarantined: true })).map(({ id }) => id)
  await until(async () => (await suspended()).length > 0 || undefined)
  assert.deepEqual(await Promise.all(innocent.map(resultOf)), innocent)
  const deaths = members.deaths.length
  // A shard that moves while the activity runs may cost more deaths.
  assert.ok(deaths <= SUSPENDING_CRASHES + 2, members.deaths.join())

  await members.stop()
  for (const member of FIXED) await members.start(member, { FAULT_FIXED: 'yes' })
  assert.deepEqual(await until(suspended), ['worker/deadly'], 'a new owner does not try it by itself')
  await client.actor(worker, 'deadly').retry()
  assert.equal(await resultOf('deadly'), 'deadly')
  assert.equal(members.deaths.length, deaths)
})

for (const how of isSoak ? (['a start', 'a first message'] as const) : (['a start'] as const))
  test(`a creation that kills its process is given up, and stays so when resent: ${how}`, async t => {
    const members = await FaultyMembers.on(t, { name: 'unborn', shards: 1, removesDead: true })
    for (const member of MEMBERS.slice(1)) await members.start(member)
    const client = await members.client()
    const { api } = await members.reach()
    const doomed = client.actor(unborn, 'd')
    const bear = () =>
      (how === 'a start'
        ? doomed.start(undefined, { id: 'birth' })
        : doomed.ask({ type: 'ADD' }, { id: 'birth' })
      ).then(() => 'applied', outcome)
    const [bad, ...good] = await Promise.all([
      bear(),
      ...[1, 2].map(n => client.actor(counter, 'c').ask({ type: 'ADD' }, { id: `c-${n}` })),
    ])
    assert.equal(bad, 'StepFailed')
    assert.deepEqual(
      good.map(one => one.snapshot.context.n),
      [1, 2],
    )
    assert.equal(await bear(), 'StepFailed', 'whoever asks again is told the same')
    assert.equal(members.deaths.length, limits.poisonAttemptsMax, members.deaths.join())
    const letters = await until(() => api.deadLetters({}))
    assert.deepEqual(
      letters.map(({ command, error }) => [(command as Command).commandId, error.name]),
      [['birth', 'Poisonous']],
    )

    await members.stop()
    for (const member of FIXED) await members.start(member, { FAULT_FIXED: 'yes' })
    await until(() => api.retryDeadLetter({ id: letters[0]!.id }))
    const { n } = (await until(() => doomed.getSnapshot()))!.context
    assert.equal(n, how === 'a start' ? 0 : 1)
    assert.deepEqual(await until(() => api.deadLetters({})), [])
  })
