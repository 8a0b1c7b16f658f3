/** Services, hooks and the grace period of a stop on the members of a cluster and on its workers. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { activity, connect, createWorker } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { between } from '#test/support/faults/link.ts'
import { ownServices } from '#test/support/own-services.ts'
import { queuedJob, startJobs, type Work } from '#test/support/queued-job.ts'
import { runningMember } from '#test/support/running-member.ts'
import { memberLimits, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const server = await startNatsServer()
after(() => server.stop())

test('members and workers pass their own services, and the owner reports each failure once', async t => {
  const run: Work = async ({ actor, attempt, services }) => {
    if (attempt === 1) throw new Error('first')
    return [actor.key, services]
  }
  const local = queuedJob({ retry: { initialMs: 1 } }, run, 'local')
  const remote = queuedJob({ retry: { initialMs: 1 }, queue: 'mail' }, run, 'remote')
  const cluster = { servers: server.url, name: 'hooks' }
  const reports: string[] = []
  const member = await runningMember(t, [local, remote], { ...cluster, shards: 2 }, 'elsewhere', {
    hooks: {
      services: ownServices({ on: 'member' }),
      onActorError: ({ kind, actor, error }) => reports.push(`${kind} ${actor.id} ${error.message}`),
    },
  })
  await using _worker = await createWorker({
    ...cluster,
    queue: 'mail',
    activities: { mail: activity(run) },
    services: ownServices({ on: 'worker' }),
    aroundActivity: async (call, next) => [call.activity, await next()],
    leaseMs: TIMEOUT_MS,
    limits: { ...testLimits, queueRefreshMs: 100 },
    logger: listeningLogger(),
  })
  assert.deepEqual(await (await startJobs(member, local, 1))(), [['0', { on: 'member' }]])
  assert.deepEqual(await (await startJobs(member, remote, 1))(), [['mail', ['0', { on: 'worker' }]]])
  assert.deepEqual(reports, ['attempt local/0 first', 'attempt remote/0 first'])
})

test('a member hands over its shards while its activities finish in the grace period', async t => {
  const { open, opened } = gate()
  const signals: AbortSignal[] = []
  const job = queuedJob({ once: true, attemptMs: TIMEOUT_MS }, async ({ signal }) => {
    signals.push(signal)
    await opened
    return signal.aborted ? 'aborted' : 'paid'
  })
  const cluster = { servers: server.url, name: 'grace' }
  const first = await runningMember(t, [job], { ...cluster, shards: 2, member: 'a' })
  await using client = await connect({ ...cluster, actors: [job], limits: testLimits })
  const outputs = await startJobs(client, job, 4)
  await until(() => signals.length === 4 || undefined)
  const second = await runningMember(t, [job], { ...cluster, shards: 2, member: 'b' })
  const stopped = first.stop({ graceMs: '1h' })
  await until(() => second.owned.length === 2 || undefined)
  open()
  await stopped
  assert.deepEqual(await outputs(), ['paid', 'paid', 'paid', 'paid'])
})

for (const move of ['stop', 'drain'] as const)
  test(`a hand-over in a ${move} waits for a slow commit, and aborts no activity`, async t => {
    const { open, opened } = gate()
    let running = 0
    const job = queuedJob({ once: true, attemptMs: TIMEOUT_MS }, async ({ signal }) => {
      running++
      await opened
      return signal.aborted ? 'aborted' : 'paid'
    })
    const link = await between(server.url)
    t.after(() => link.close())
    const cluster = { servers: server.url, name: `slow-${move}`, shards: 2 }
    const limits = limitsWith({ ...memberLimits, handOverMsMax: 5 })
    const first = await runningMember(t, [job], { ...cluster, servers: link.url }, undefined, { limits })
    await using client = await connect({
      servers: server.url,
      name: cluster.name,
      actors: [job],
      limits: testLimits,
    })
    const outputs = await startJobs(client, job, 4)
    await until(() => running === 4 || undefined)
    await link.slow(25)
    const moved = move === 'stop' ? first.stop({ graceMs: '1h' }) : first.drain()
    const second = await runningMember(t, [job], cluster)
    await until(() => second.owned.length === 2 || undefined)
    open()
    await moved
    assert.deepEqual(await outputs(), ['paid', 'paid', 'paid', 'paid'])
    await first.stop()
  })
