/** An erasure purges the streams that all actors share, so it first waits for everyone who has yet to read them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Wakeup } from '#actors/util/listeners.ts'
import { Arrivals } from '#cluster/inbox/arrivals.ts'
import { LogFloors, StreamErasure } from '#cluster/index.ts'
import { CheckpointKeeper } from '#runtime/hosts/member/shards/checkpoint-keeper.ts'
import { owningAll } from '#test/support/members.ts'
import { person } from '#test/support/note-taker.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { inspectionLimits, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until, untilTrue } from '#test/support/until.ts'

/** An erasure polls what it waits for. After this many polls it is clearly waiting. */
const POLLS = 10

test("an erasure purges only after the event log, the shard's inbox and the standby have caught up", async t => {
  const fixture = await RepairFixture.open(t, [person])
  // The erasure is made once, and the members must keep their roles throughout.
  const limits = { ...inspectionLimits, leaseMs: TIMEOUT_MS }
  const members = [await fixture.start('a', {}, limits), await fixture.start('b', {}, limits)]
  await owningAll(...members)
  const copy = (isOwned: boolean) =>
    until(() =>
      members.flatMap(({ shards }) => shards).find(shard => shard.isOwned === isOwned && shard.journal),
    )
  const [owner, standby] = [await copy(true), await copy(false)]
  const ann = members[0]!.actor(person, 'ann')
  await ann.send({ type: 'NOTE', text: 'secret' })
  const checkpoints = t.mock.method(CheckpointKeeper.prototype, 'makeNow').mock
  const purges = t.mock.method(StreamErasure.prototype, 'purge').mock

  // After the padding, the servers seem to be slow to copy events.
  const { hasCopiedEvents } = StreamErasure.prototype
  let eventPolls = 0
  t.mock.method(
    StreamErasure.prototype,
    'hasCopiedEvents',
    async function (this: StreamErasure, marks: { event: number }) {
      if ('journal' in marks && ++eventPolls < POLLS) return false
      return hasCopiedEvents.call(this, marks)
    },
  )
  // Messages from other shards wait in the inbox.
  const { push } = Arrivals.prototype
  const inbox = new Wakeup()
  let hasWaitingMessage = false
  const pushes = t.mock.method(
    Arrivals.prototype,
    'push',
    function (this: Arrivals, ...[delivery, verdict]: Parameters<typeof push>) {
      if (delivery.inboxPosition?.inbox !== 'sends') return push.call(this, delivery, verdict)
      hasWaitingMessage = true
      push.call(
        this,
        delivery,
        inbox.wait().then(() => verdict),
      )
    },
  ).mock

  const erased = ann.erase({ wait: true })
  await untilTrue("the erasure's marker to reach the inbox", () => hasWaitingMessage)
  assert.ok(eventPolls >= POLLS, 'the erasure has not waited for the event log')
  const positionPolls = t.mock.method(owner.journal!, 'taken').mock
  await untilTrue(
    'the erasure to wait or go on',
    () => positionPolls.callCount() >= POLLS || checkpoints.callCount() > 0,
  )
  assert.equal(checkpoints.callCount(), 0, 'the erasure has not waited for the inbox')

  // The standby stops applying commits, and the inbox goes on.
  const append = standby.journal!.append.bind(standby.journal)
  const disk = new Wakeup()
  const appends = t.mock.method(standby.journal!, 'append', (...commit: Parameters<typeof append>) =>
    disk.wait().then(() => append(...commit)),
  ).mock
  const catchUps = t.mock.method(standby, 'followedToEnd').mock
  pushes.restore()
  inbox.notify()
  const waitsForStandby = () => appends.callCount() > 0 && catchUps.callCount() > 0
  await untilTrue('the erasure to wait or purge', () => waitsForStandby() || purges.callCount() > 0)
  const purgesMeanwhile = purges.callCount()
  appends.restore()
  disk.notify()
  assert.equal(purgesMeanwhile, 0, 'the erasure has not waited for the standby')
  assert.deepEqual(await erased, { existed: true })
  assert.equal(purges.callCount(), 1)
})

test("an erasure purges the log only once the standby's file has the purged commits", async t => {
  const fixture = await RepairFixture.open(t, [person])
  const limits = { ...inspectionLimits, leaseMs: TIMEOUT_MS }
  const members = [await fixture.start('a', {}, limits), await fixture.start('b', {}, limits)]
  await owningAll(...members)
  const standby = await until(() =>
    members.flatMap(({ shards }) => shards).find(shard => !shard.isOwned && shard.journal),
  )
  const ann = members[0]!.actor(person, 'ann')
  await ann.send({ type: 'NOTE', text: 'secret' })

  // A copy keeps its latest commits in memory, where a kill of the member would lose them.
  const journal = standby.journal!
  const flush = journal.flush.bind(journal)
  let flushedTo = 0
  t.mock.method(journal, 'flush', () => {
    flush()
    flushedTo = journal.logPosition!.sequence
  })
  const { raise } = LogFloors.prototype
  const gaps: number[] = []
  t.mock.method(LogFloors.prototype, 'raise', function (this: LogFloors, ...given: Parameters<typeof raise>) {
    gaps.push(Math.max(0, given[1].log.sequence - flushedTo))
    return raise.apply(this, given)
  })
  await ann.erase({ wait: true })
  assert.deepEqual(gaps, [0])
})
