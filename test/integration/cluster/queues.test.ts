/** Queues in a cluster: limits across all members and workers, a coordinator that moves, and workers over NATS. */
import assert from 'node:assert/strict'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { LeasedTask } from '#actors/contract/queues.ts'
import { activity, connect, createWorker } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { owningAll } from '#test/support/deployments.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { queuedJob, startJobs, type Work } from '#test/support/queued-job.ts'
import { RawNats } from '#test/support/raw-nats.ts'
import { runningMember } from '#test/support/running-member.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const server = await startNatsServer()
after(() => server.stop())

async function fixture(
  t: TestContext,
  name: string,
  job: ReturnType<typeof queuedJob>,
  shards: number,
  names: readonly string[],
) {
  const cluster = { servers: server.url, name }
  const members = await Promise.all(
    names.map(member => runningMember(t, [job], { ...cluster, shards, member }, 'elsewhere')),
  )
  // A move may lose a poll with its tasks, whose leases would outlast the test.
  await owningAll(...members)
  const client = await connect({ ...cluster, actors: [job], limits: testLimits })
  t.after(() => client.close())
  return { cluster, members, client }
}

/** An activity that waits for a gate, and counts its concurrent runs. */
function counted() {
  const { open, opened } = gate()
  const seen = { running: 0, most: 0, begun: 0 }
  const run: Work = async ({ input }) => {
    seen.most = Math.max(seen.most, ++seen.running)
    seen.begun++
    await opened
    await delay(2)
    seen.running--
    return input
  }
  return { open, seen, run }
}

test("an activity's concurrency and rate hold over all members", async t => {
  const { open, seen, run } = counted()
  const job = queuedJob({ concurrency: 3, perSecond: 20 }, run)
  const { client } = await fixture(t, 'limited', job, 4, ['a', 'b'])
  const outputs = await startJobs(client, job, 24)
  await until(() => seen.running >= 3 || undefined)
  const began = performance.now()
  open()
  assert.deepEqual(await outputs(), [...Array(24).keys()])
  assert.equal(seen.most, 3)
  assert.ok(performance.now() - began >= 900, '21 starts at 20 a second take a second')
})

test('workers keep their leases, and the limit holds, when the coordinating member leaves', async t => {
  const { open, seen, run } = counted()
  const job = queuedJob({ queue: 'mail', concurrency: 3 })
  const { cluster, members, client } = await fixture(t, 'moving', job, 4, ['a', 'b'])
  const options = {
    ...cluster,
    queue: 'mail',
    activities: { mail: activity(run) },
    concurrency: 2,
    leaseMs: TIMEOUT_MS,
  }
  const start = () =>
    createWorker({ ...options, limits: { ...testLimits, queueRefreshMs: 100 }, logger: listeningLogger() })
  await using _one = await start()
  await using _other = await start()
  const outputs = await startJobs(client, job, 20)
  await until(() => seen.running >= 3 || undefined)
  const leaving = await until(() => members.find(member => member.owned.includes(0)))
  await leaving.stop()
  const { api } = members.find(member => member !== leaving)!
  assert.deepEqual(await until(() => api.poll({ queue: 'mail', timeoutMs: 200 })), [])
  open()
  assert.deepEqual(await outputs(), [...Array(20).keys()])
  assert.deepEqual([seen.most, seen.begun], [3, 20])
})

test('a worker with a plain NATS connection gets answers that fit a message', async t => {
  const job = queuedJob({ queue: 'mail.eu west' })
  const { client } = await fixture(t, 'plain', job, 1, ['a'])
  const raw = await RawNats.open(server.url)
  t.after(() => raw.close())
  const ask = async (subject: string, body: object) =>
    JSON.parse((await raw.request(`plain.${subject}`, JSON.stringify(body))).body)
  const handles = ['a', 'b', 'c'].map(key => client.actor(job, key))
  for (const handle of handles) await handle.start('x'.repeat(400_000))
  assert.match(
    (await ask('poll.mail', { max: 'all' })).error.message,
    /'max': expected a non-negative integer/,
  )
  for (let done = 0; done < 3;) {
    const { tasks } = (await ask('poll.mail.eu%20west', { max: 3 })) as { tasks: LeasedTask[] }
    for (const { token, attempt } of tasks) await ask(`done.${token}`, { output: attempt })
    done += tasks.length
  }
  assert.deepEqual(await Promise.all(handles.map(handle => handle.output())), [1, 1, 1])
})

test('keys keep their limits and take turns over all shards, also when the coordinating member leaves', async t => {
  const { open, opened } = gate()
  const running = [0, 0]
  const begun: number[] = []
  const tenant = (n: number) => (n < 1_000 ? 0 : 1)
  const job = queuedJob({ queue: 'mail', concurrency: 2, limitKey: tenant })
  const { cluster, members, client } = await fixture(t, 'keyed', job, 4, ['a', 'b'])
  const many = await startJobs(client, job, 40)
  const few = await startJobs(client, job, 2, 1_000)
  let most = 0
  const run: Work = async ({ input }) => {
    const key = tenant(input as number)
    begun.push(key)
    most = Math.max(most, ++running[key]!)
    await opened
    running[key]!--
    return input
  }
  await using _worker = await createWorker({
    ...cluster,
    queue: 'mail',
    activities: { mail: activity(run) },
    leaseMs: TIMEOUT_MS,
    limits: { ...testLimits, queueRefreshMs: 100 },
    logger: listeningLogger(),
  })
  await until(() => begun.length >= 4 || undefined)
  await members.find(member => member.owned.includes(0))!.stop()
  await until(() => members.some(member => member.owned.length === 4) || undefined)
  assert.deepEqual(begun.toSorted(), [0, 0, 1, 1])
  open()
  assert.deepEqual([(await many()).length, await few(), most, begun.length], [40, [1_000, 1_001], 2, 42])
})
