/** Services, hooks and the grace period of a stop on the members of a cluster and on its workers. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { activity, connect, createWorker } from '../../../runtime/index.js'
import { startNatsServer } from '../../../runtime/tools/testing/nats-server/start-server.js'
import { gate, listeningLogger } from '../../support/engine-fixture.js'
import { queuedJob, startJobs, type Work } from '../../support/queued-job.js'
import { runningMember } from '../../support/running-member.js'
import { TIMEOUT_MS, testLimits } from '../../support/timeouts.js'
import { until } from '../../support/until.js'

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
      services: { on: 'member' },
      onActorError: ({ kind, actor, error }) => reports.push(`${kind} ${actor.id} ${error.message}`),
    },
  })
  await using _worker = await createWorker({
    ...cluster,
    queue: 'mail',
    activities: { mail: activity(run) },
    services: { on: 'worker' },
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
