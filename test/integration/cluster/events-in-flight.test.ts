/** A reader opens its stream while a commit is in the log, but its owner has not heard so yet. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { jetstreamManager } from '@nats-io/jetstream'
import { ReplicatedLog } from '#runtime/hosts/member/shards/replicated-log.ts'
import { connect } from '#runtime/index.ts'
import { importing } from '#test/contracts/events-until-end.contract.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { untilCalls, untilEqual } from '#test/support/until.ts'

/** Starts a run, and resolves when its first event is in the stream `EVENTS`, but not in the owner's journal. */
async function startInFlight(t: TestContext) {
  const deploy = await deployments(t)
  const member = await deploy('a', [importing])
  const client = await connect({ actors: [importing], servers: deploy.url, limits: testLimits })
  t.after(() => client.close())
  const manager = await jetstreamManager(await connectionTo(t, deploy.url))
  await owningAll(member)
  const { promise: released, resolve: release } = Promise.withResolvers<void>()
  for (const shard of member.owned) {
    const journal = member.shard(shard)!.journal!
    const append = journal.append.bind(journal)
    t.mock.method(journal, 'append', async (...parts: Parameters<typeof append>) => {
      if (parts[0].published.length > 0) await released
      return append(...parts)
    })
  }
  const started = member.actor(importing, 'run').start()
  await untilEqual(async () => (await manager.streams.info('PERDURE_EVENTS')).state.messages, 1)
  return { member, client, started, release }
}

for (const kind of ['member', 'client'] as const)
  test(`a ${kind} that begins to read during a commit gets the events of that commit`, async t => {
    const { started, release, ...hosts } = await startInFlight(t)
    const run = hosts[kind].actor(importing, 'run')
    const waits = t.mock.method(ReplicatedLog.prototype, 'untilJournalHasEvents').mock
    const events = run.events({ after: '0', signal: t.signal })[Symbol.asyncIterator]()
    const first = events.next()
    await untilCalls(waits, 1)
    // The owner answers this read after a page for which it does not wait.
    assert.equal(await run.getSnapshot(), undefined)
    release()
    await started
    await run.send({ type: 'END' })
    assert.deepEqual((await first).value.event, { type: 'progress', page: 1 })
    await events.return?.()
  })
