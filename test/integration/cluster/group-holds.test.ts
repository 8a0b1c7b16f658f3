/** A member's retention removes no entries while it cannot tell what the consumer groups of other shards need. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import { ClusterEvents } from '#runtime/api/nats/cluster-events.ts'
import { noteTakerWith } from '#test/support/note-taker.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { untilEqual, untilMatches } from '#test/support/until.ts'

test('an expired actor stays while a shard does not report its consumer groups', async t => {
  const brief = noteTakerWith({ retainMs: 0 })
  const fixture = await RepairFixture.open(t, [brief])
  const reports = t.mock.method(ClusterEvents.prototype, 'groups', () => [
    Promise.reject(new UnavailableError('the shard has no owner')),
  ]).mock
  const member = await fixture.start('a', {}, { retentionSweepMs: 20 })
  const ann = member.actor(brief, 'ann')
  await ann.send({ type: 'NOTE', text: 'publishes an event' })
  await ann.send({ type: 'LEAVE' })
  const status = async () => (await ann.getSnapshot())?.status
  reports.resetCalls()
  await untilMatches(
    async () => ({ rounds: reports.callCount(), status: await status() }),
    ({ rounds, status }) => rounds >= 3 || status === undefined,
  )
  assert.equal(await status(), 'done')
  reports.restore()
  await untilEqual(status, undefined)
})
