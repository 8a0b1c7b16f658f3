/** A reader opens its stream while a commit is in the log, but its owner has not heard so yet. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { jetstreamManager } from '@nats-io/jetstream'
import { encode } from '#actors/codec/codec.ts'
import { shardOf } from '#cluster/index.ts'
import { ShardLog } from '#cluster/log/commit-log.ts'
import { ReplicatedLog } from '#runtime/hosts/member/shards/replicated-log.ts'
import { connect } from '#runtime/index.ts'
import { importing, pagesIn } from '#test/contracts/events-until-end.contract.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { untilCalls, untilEqual } from '#test/support/until.ts'

/** Starts a run, and resolves when its first event is in the stream `EVENTS`, but not in the owner's journal. */
async function startInFlight(t: TestContext, limits = {}) {
  const deploy = await deployments(t, limits)
  const member = await deploy('a', [importing])
  const client = await connect({ actors: [importing], servers: deploy.url, limits: testLimits })
  t.after(() => client.close())
  const manager = await jetstreamManager(await connectionTo(t, deploy.url))
  await owningAll(member)
  const { promise: released, resolve: release } = Promise.withResolvers<void>()
  const { append } = ShardLog.prototype
  t.mock.method(
    ShardLog.prototype,
    'append',
    async function (this: ShardLog, ...parts: Parameters<typeof append>) {
      const position = await append.apply(this, parts)
      if (parts[0].published.length > 0) await released
      return position
    },
  )
  const started = member.actor(importing, 'run').start()
  await untilEqual(async () => (await manager.streams.info('PERDURE_EVENTS')).state.messages, 1)
  return { member, client, url: deploy.url, started, release }
}

for (const kind of ['member', 'client'] as const)
  test(`a ${kind} that begins to read during a commit gets the events of that commit`, async t => {
    const { started, release, ...hosts } = await startInFlight(t)
    const run = hosts[kind].actor(importing, 'run')
    const waits = t.mock.method(ReplicatedLog.prototype, 'untilJournalHasEvents').mock
    const events = run.events({ after: '0', signal: t.signal })[Symbol.asyncIterator]()
    const first = events.next()
    await untilCalls(waits, 1)
    // If the page did not wait, the owner would have answered it before this read.
    assert.equal(await run.getSnapshot(), undefined)
    release()
    await started
    await run.send({ type: 'END' })
    assert.deepEqual((await first).value.event, { type: 'progress', page: 1 })
    await events.return?.()
  })

for (const way of ['handle', 'HTTP'])
  test(`a reader resumes after an event whose commit is in flight (${way})`, async t => {
    const { member, started, release } = await startInFlight(t)
    const run = member.actor(importing, 'run')
    const waits = t.mock.method(ReplicatedLog.prototype, 'untilJournalHasEvents').mock
    const request = new Request('http://localhost/actors/import/run/events?until=done', {
      headers: { 'last-event-id': '1.1' },
    })
    const pages =
      way === 'handle'
        ? pagesIn(run.events({ after: '1.1', until: 'done' }))
        : member
            .fetch(request)
            .then(async response => (await response.text()).match(/(?<="page":)\d/g)?.map(Number))
    await Promise.race([untilCalls(waits, 1), pages])
    release()
    await started
    await run.send({ type: 'END' })
    assert.deepEqual(await pages, [2, 3])
  })

test('a request for a page does not wait for as long as its commit is stuck', async t => {
  const { member, url, started, release } = await startInFlight(t, { remoteReplyMsMax: 500 })
  const nats = await connectionTo(t, url)
  const body = encode({ address: 'import/run' })
  const shard = shardOf('import/run', member.owned.length)
  const reply = await nats.request(`perdure.o.${shard}.published`, body, { timeout: TIMEOUT_MS })
  assert.match(reply.string(), /the last events of import\/run are not stored yet/)
  release()
  await started
})
