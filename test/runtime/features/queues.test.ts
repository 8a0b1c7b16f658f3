/** Queues, leases and limits on a virtual clock, through the verbs that workers use. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Input } from '#actors/contract/contract.ts'
import { SetupError } from '#actors/errors/errors.ts'
import type { Commit } from '#actors/model/commit.ts'
import { activity, createRuntime } from '#runtime/index.ts'
import { type VirtualTimeOptions, VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, listeningLogger } from '#test/support/engine-fixture.ts'
import { mostInASecond, queuedJob, startJobs, type Work } from '#test/support/queued-job.ts'

function fixture(t: TestContext, options: VirtualTimeOptions) {
  const logger = listeningLogger()
  const rt = new VirtualTimeRuntime({ activityWaitMs: 0, logger, ...options })
  t.after(async () => {
    assertReplays(rt)
    await rt.stop()
  })
  const { api } = rt.engine
  const poll = async (request: Partial<Input<'poll'>> = {}) => {
    const tasks = api.poll({ queue: 'mail', max: 10, timeoutMs: 1, ...request })
    await rt.advance(1)
    return tasks
  }
  return { rt, api, poll, logger }
}

/** The commands of each commit from now on. While `disk.isFull`, commits fail. */
function commitsOf(t: TestContext, rt: VirtualTimeRuntime, disk = { isFull: false }): string[] {
  const { journal } = rt.engine.shard
  const append = journal.append.bind(journal)
  const commits: string[] = []
  t.mock.method(journal, 'append', async (commit: Commit) => {
    if (disk.isFull) throw new SetupError('JournalFull', 'no room')
    const names = commit.entries.map(({ command }) =>
      'order' in command ? command.order.type : command.kind,
    )
    if (names.length > 0) commits.push(names.join(' '))
    return append(commit)
  })
  return commits
}

test('open polls get attempts with the commit that offers them, by priority and within the limit', async t => {
  const job = queuedJob({ queue: 'mail', priority: (input: number) => -input })
  const { rt, api, poll } = fixture(t, {
    actors: [job],
    queues: { mail: { concurrency: 2, elsewhere: true } },
  })
  await poll()
  const commits = commitsOf(t, rt)
  const waiting = api.poll({ queue: 'mail', max: 10 })
  await startJobs(rt, job, 3)
  assert.deepEqual(
    (await waiting).map(task => task.input),
    [2, 1],
  )
  assert.deepEqual(commits, ['start start start claim claim'])
  await rt.crash()
  assert.deepEqual(await poll(), [])
})

test('a limited activity of the runtime begins with the commit that offers it', async t => {
  const job = queuedJob({ concurrency: 1 })
  const { rt } = fixture(t, { actors: [job] })
  await (await startJobs(rt, job, 1))()
  const commits = commitsOf(t, rt)
  await (await startJobs(rt, job, 2, 1))()
  assert.deepEqual(commits, ['start start claim', 'result', 'claim', 'result'])
})

test('offers and claims of a commit that fails are forgotten', async t => {
  const job = queuedJob({ queue: 'mail', concurrency: 1 })
  const { rt, api, poll } = fixture(t, { actors: [job], queues: 'elsewhere' })
  await poll()
  const disk = { isFull: true }
  commitsOf(t, rt, disk)
  const waiting = api.poll({ queue: 'mail', max: 10 })
  await assert.rejects(startJobs(rt, job, 2), { code: 'JournalFull' })
  const [backlog] = rt.engine.shard.host.queues.backlogs()
  assert.deepEqual([backlog?.waiting, backlog?.running], [0, 0])
  disk.isFull = false
  await rt.advance(10_000)
  await startJobs(rt, job, 1, 2)
  assert.deepEqual(
    (await waiting).map(task => task.input),
    [2],
  )
})

test('a lease lasts while heartbeats come, also through a crash; then the next attempt is offered', async t => {
  const job = queuedJob({ queue: 'mail' })
  const { rt, api, poll } = fixture(t, { actors: [job], queues: 'elsewhere' })
  const outputs = await startJobs(rt, job, 1)
  await rt.crash()
  assert.deepEqual(await poll({ activities: ['other'] }), [])
  const [first] = await poll({ leaseMs: 1_000 })
  assert.deepEqual([first?.attempt, first?.activity, first?.input], [1, 'mail', 0])
  await rt.advance(900)
  await api.beat({ token: first!.token, details: 'page 7' })
  await rt.crash()
  await rt.advance(900)
  assert.deepEqual(await poll(), [])
  await rt.advance(500)
  const [second] = await poll()
  assert.deepEqual(
    [second?.attempt, second?.lastHeartbeat, second?.idempotencyKey],
    [2, 'page 7', first!.idempotencyKey],
  )
  await assert.rejects(api.complete({ token: first!.token, output: 'late' }), { code: 'NotFound' })
  await api.complete({ token: second!.token, output: 'sent' })
  assert.deepEqual(await outputs(), ['sent'])
})

test('releasing a lease costs no attempt and is idempotent; a lost lease ends a `once` task', async t => {
  const job = queuedJob({ queue: 'mail', once: true })
  const { rt, api, poll } = fixture(t, { actors: [job], queues: 'elsewhere' })
  const outputs = await startJobs(rt, job, 1)
  const { token, lease } = (await poll())[0]!
  const release = () => api.report({ reports: [{ type: 'release', token, lease }] })
  await release()
  assert.equal((await poll({ leaseMs: 100 }))[0]?.attempt, 1)
  await release()
  assert.deepEqual(await poll(), [])
  await rt.advance(100)
  assert.deepEqual(await outputs(), ['OutcomeUnknown'])
})

test('without a worker an activity waits, is logged once, and ends at its overall deadline', async t => {
  const job = queuedJob({ queue: 'mail', overallMs: 600_000 })
  const { rt, api, logger } = fixture(t, { actors: [job], queues: { mail: { elsewhere: true } } })
  const outputs = await startJobs(rt, job, 2)
  await rt.advance(599_999)
  assert.equal((await api.get({ address: 'job/0' }))?.pending?.[0]?.state, 'queued')
  assert.deepEqual(logger.logged, ['activities wait in a queue that has no worker for them'])
  await rt.advance(1)
  assert.deepEqual(await outputs(), ['Timeout', 'Timeout'])
})

test('a runtime runs the tasks of a queue itself while no worker is connected', async t => {
  const job = queuedJob({ queue: 'mail' })
  const { rt, poll } = fixture(t, { actors: [job] })
  assert.deepEqual(await (await startJobs(rt, job, 1))(), ['runtime'])
  await poll()
  const outputs = await startJobs(rt, job, 1, 1)
  await rt.advance(4_000)
  assert.equal(rt.calls('mail').length, 1)
  await rt.advance(1_000)
  assert.deepEqual(await outputs(), ['runtime'])
})

test('a queue counts leases across a crash, and skips ended and quarantined actors', async t => {
  const job = queuedJob({ queue: 'mail' })
  const { rt, api, poll } = fixture(t, {
    actors: [job],
    queues: { mail: { concurrency: 2, elsewhere: true } },
  })
  await startJobs(rt, job, 5)
  const inputs = async () => (await poll()).map(task => task.input)
  assert.deepEqual(await inputs(), [0, 1])
  await rt.crash()
  assert.deepEqual(await inputs(), [])
  await api.quarantine({ address: 'job/3', reason: 'test' })
  for (const key of [0, 1, 2]) await api.terminate({ address: `job/${key}`, reason: 'test' })
  assert.deepEqual(await inputs(), [4])
  await api.release({ address: 'job/3' })
  assert.deepEqual(await inputs(), [3])
})

test('activities with one limitKey share a limit; a crash costs only running ones an attempt', async t => {
  const run: Work = ({ attempt }) => new Promise(resolve => rt.clock.after(100, () => resolve(attempt)))
  const jobs = ['a', 'b'].map(type => queuedJob({ concurrency: 3, limitKey: 'gpu', queue: type }, run, type))
  const { rt } = fixture(t, { actors: jobs })
  const outputs = await Promise.all(jobs.map(job => startJobs(rt, job, 4)))
  await rt.advance(50)
  assert.equal(rt.calls('mail').length, 3)
  await rt.crash()
  await rt.advance(50)
  assert.equal(rt.calls('mail').length, 6)
  await rt.advance(250)
  assert.deepEqual((await Promise.all(outputs.map(of => of()))).flat().sort(), [1, 1, 1, 1, 1, 2, 2, 2])
})

test('a rate limit covers retries, and a backlog beyond queueOffersMax is completed', async t => {
  const times: number[] = []
  const job = queuedJob({ perSecond: 5 }, async ({ attempt }) => {
    times.push(rt.clock.now())
    if (attempt === 1) throw new Error('again')
    return attempt
  })
  const { rt } = fixture(t, { actors: [job], limits: { queueOffersMax: 2 } })
  const outputs = await startJobs(rt, job, 8)
  await rt.advance(3_100)
  assert.deepEqual([times.length, mostInASecond(times)], [16, 5])
  assert.deepEqual(await outputs(), Array(8).fill(2))
})

test('invalid options, polls and reports are refused by name', async t => {
  const actors = [queuedJob({})]
  for (const options of [{ concurrency: 0 }, { perSecond: -1 }, { limitKey: 'alone' }])
    assert.throws(() => activity(async () => 1, options), new RegExp(`option ${Object.keys(options)}`))
  for (const queues of ['here', { mail: 3 }, { mail: { rate: 1 } }, { mail: { concurrency: 1.5 } }])
    await assert.rejects(createRuntime({ actors, queues: queues as never }), /option queues/)
  const { api } = fixture(t, { actors })
  for (const field of [
    { max: -1 },
    { leaseMs: '1' },
    { perSecond: 0 },
    { activities: 'mail' },
    { queue: '' },
  ])
    await assert.rejects(
      api.poll({ queue: 'mail', ...(field as object) }),
      new RegExp(`'${Object.keys(field)}': expected`),
    )
  for (const reports of [undefined, [null], [{ type: 'done', token: 'x' }]])
    await assert.rejects(api.report({ reports: reports as never }), { code: 'InvalidEvent' })
})
