/** The notes of upgrades in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { recordedUpgrades } from '#test/support/renewals.ts'

test('the notes of an upgrade and of a batch reach a member that does not own the actor', async t => {
  const deploy = await deployments(t)
  const { old, next } = recordedUpgrades().at(-1)!
  const before = [await deploy('a', [old]), await deploy('b', [old])] as const
  await owningAll(...before)
  const keys = ['k', 'l'].flatMap(prefix => before.map(member => keyOn(member, old.type, prefix)))
  for (const key of keys) await before[0].actor(old, key).start(undefined)
  await Promise.all(before.map(member => member.stop()))
  const [member, other] = [await deploy('a', [next]), await deploy('b', [next])]
  await owningAll(member, other)
  for (const key of keys.slice(0, 2))
    assert.match((await member.actor(next, key).upgrade()).notes?.[0]?.message ?? '', /keeps its time/)
  const batch = await member.batch('rest', next, { version: '1' }, { upgrade: true })
  assert.deepEqual(
    (await batch.waitFor('done')).context.notes?.map(({ actors }) => actors),
    [2],
  )
})
