/** Members write the newest format that all live members read. A member that cannot read the written format is refused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnersFixture, until } from '../../support/cluster-member.js'

test('a format is written once all live members read it; a member that cannot is refused', async t => {
  const fixture = await OwnersFixture.open(t, { shards: 4, limits: { formatWaitMs: 100 } })
  const old = await fixture.join('old', { format: 1 })
  const first = await fixture.join('first', { format: 2 })
  const second = await fixture.join('second', { format: 3 })
  assert.deepEqual(
    [old, first, second].map(one => one.membership.format),
    [1, 1, 1],
  )

  await old.leave()
  const left = [first, second]
  await until('both write format 2', () => left.every(one => one.membership.format === 2))

  await first.leave()
  await until('what is left writes format 3', () => second.membership.format === 3)
  await assert.rejects(fixture.join('late', { format: 2 }), {
    code: 'JournalTooNew',
    message: /writes format 3 since .*Z, and member late reads up to format 2/,
  })
  assert.equal(second.membership.format, 3)
})

test('an older member that restarts promptly finds that no newer format was written', async t => {
  const fixture = await OwnersFixture.open(t, { shards: 4 })
  const old = await fixture.join('old', { format: 1 })
  const current = await fixture.join('current', { format: 2 })
  await old.leave()
  await until('current is alone', () => current.membership.members().length === 1)
  const again = await fixture.join('old-again', { format: 1 })
  assert.deepEqual([current.membership.format, again.membership.format], [1, 1])
})
