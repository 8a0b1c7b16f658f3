/** Upgrades of waiting machines in a cluster that writes format 11, and after it has moved on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namesOf } from '#cluster/connection/names.js'
import { OperatorSettings, WRITTEN_FORMAT } from '#cluster/members/operator-settings.js'
import { holdFormat } from '#cluster/members/written-format.js'
import { connectionFor } from '#test/support/cluster-log.js'
import { deployments, keyOn, owningAll } from '#test/support/deployments.js'
import { DAY, forDays, recordedUpgrades, subscriptionWith } from '#test/support/renewals.js'
import { until } from '#test/support/until.js'

test('below format 12 an upgrade is refused if its timers would be wrong', async t => {
  const deploy = await deployments(t)
  const computed = subscriptionWith(['renewal', forDays], { type: 'fixed' })
  const fixed = subscriptionWith(DAY, {
    type: 'fixed',
    version: '2',
    previous: [computed],
    migrate: ({ context }) => ({ context }),
  })
  const upgrades = [...recordedUpgrades(), { old: computed, next: fixed }]
  const old = await deploy(
    'a',
    upgrades.map(({ old }) => old),
  )
  for (const upgrade of upgrades) await old.actor(upgrade.old, 'ann').start(undefined)
  await old.stop()
  const cluster = { connection: await connectionFor(t, deploy.url), names: namesOf() }
  await new OperatorSettings(cluster).change(WRITTEN_FORMAT, 1, known => ({ ...known, written: 11 }))
  await holdFormat(cluster, true, 2)
  const actors = upgrades.map(({ next }) => next)
  const member = await deploy('a', actors)
  await owningAll(member)
  const outcomes = () =>
    Promise.all(
      actors.map(next =>
        member
          .actor(next, 'ann')
          .upgrade()
          .then(
            () => 'upgraded',
            ({ message }) => message,
          ),
      ),
    )
  const [dated, renamed, rescheduled, unchanged, shortened] = await outcomes()
  assert.match(
    dated,
    /an upgrade that sets the timer 'renewal' right needs format 12, which a cluster writes/,
  )
  assert.match(renamed, /an upgrade that sets the timer 'term' right needs/)
  assert.match(rescheduled, /an upgrade with 'reschedule' needs/)
  assert.equal(unchanged, 'upgraded')
  assert.match(shortened, /an upgrade that sets the timer '86400000' right needs/)

  await holdFormat(cluster, false, 3)
  await until(async () => (await outcomes()).every(outcome => outcome === 'upgraded'))
})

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
