/**
 * What `backup --retire`, `unretire` and `restore --move` refuse and keep. outbox/move.test.ts has moves under load.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { activity, connect, defineWorkflow, type Runtime, type RuntimeOptions } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { JOB_OPTIONS, job, listSource } from '#test/support/moved-jobs.ts'
import { killAt, retireUntil, STEPS, succeed } from '#test/support/moves.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'

const RETIRED = /is retired/
const ALREADY_RETIRED = /warning: the original was already retired, and has done no work since 20\d\d-/

async function setUp(t: TestContext) {
  const directory = temporaryDirectory()
  const runtimes: Runtime[] = []
  t.after(() => Promise.all(runtimes.map(runtime => runtime.stop())).finally(directory.remove))
  const { url } = await serverFor(t)
  const path = (name: string) => join(directory.path, name)
  async function start(name: string, options: Partial<RuntimeOptions> = {}) {
    const sources = [listSource(url)]
    const runtime = await startRuntime({
      ...JOB_OPTIONS,
      queues: 'elsewhere',
      path: path(name),
      sources,
      ...options,
    })
    runtimes.push(runtime)
    return runtime
  }
  return {
    ...(await rawStream(t, url)),
    url,
    path,
    start,
    nats: ['--nats', url],
    cluster: { servers: url, shards: 1 },
  }
}

async function assertFails(reason: RegExp, ...args: string[]): Promise<void> {
  const { code, stderr } = await perdure(undefined, ...args)
  assert.match(stderr, reason)
  assert.ok(code === 2 || code === 3, `exit code ${code}`)
}

test('a retired directory starts no runtime until it is undone, and is paused then', async t => {
  const { path, start } = await setUp(t)
  const data = ['--path', path('data')]
  const retire = ['backup', path('move'), '--retire', ...data]
  await assertFails(/name the data directory/, ...retire)
  const runtime = await start('data')
  for (const key of ['j-1', 'j-2']) await runtime.actor(job, key).start(key)
  await assertFails(/stop that process, and repeat/, ...retire)
  await runtime.stop()
  await succeed('backup', path('usual'), ...data)
  await assertFails(/--move needs/, 'restore', path('usual'), path('copy'), '--move')
  await assertFails(/is not empty/, 'backup', path('usual'), '--retire', ...data)
  assert.equal(await succeed('unretire', ...data), 'it was not retired\n')

  // As a killed run leaves it.
  mkdirSync(path('move.unfinished'))
  const report = await succeed(...retire)
  assert.match(report, /2 pending call\(s\) of 'print' can time out .* job\/j-1 at /)
  const repeated = await perdure(undefined, ...retire)
  assert.deepEqual([repeated.code, repeated.stdout], [0, report])
  assert.match(repeated.stderr, ALREADY_RETIRED)
  await assertFails(/stays retired/, 'backup', path('usual'), '--retire', ...data)
  await assert.rejects(start('data'), RETIRED)
  await assert.rejects(start('data', { ifHeld: 'share' }), RETIRED)
  for (const words of [['resume'], ['backup', path('later')]]) await assertFails(RETIRED, ...words, ...data)
  assert.match(await succeed('list', 'job', ...data), /j-2/)

  await succeed('unretire', ...data)
  await assertFails(/is not empty/, ...retire)
  await assertFails(/--move needs/, 'restore', path('move'), path('copy'), '--move')
  assert.match(await succeed('restore', path('move'), path('ordinary')), /after the backup/)

  await succeed('backup', path('second move'), '--retire', ...data)
  renameSync(path('second move'), path('elsewhere'))
  const undone = await perdure(undefined, 'unretire', ...data)
  assert.match(undone.stderr, /delete the last backup.*second move on this machine/)
  assert.ok((await (await start('data')).stats()).paused)
  writeFileSync(path('move/move.json'), '{"sources":')
  await assertFails(/is damaged/, 'restore', path('move'), path('copy'), '--move')
})

test("a move keeps a running source, a waiting source and an operator's pause as they are", async t => {
  const { path, start, publish, nats, cluster } = await setUp(t)
  const items: number[] = []
  async function assertReads(runtime: Runtime): Promise<Runtime> {
    await publish([`${items.push(items.length + 1)}`])
    await until(async () => (await itemsOf(runtime, 'stream'))?.includes(items.length) || undefined)
    assert.deepEqual(await itemsOf(runtime, 'stream'), items)
    return runtime
  }
  async function move(name: string, from: string[], ...to: string[]): Promise<void> {
    await succeed('backup', path(name), '--retire', ...from)
    const report = await succeed('restore', path(name), ...to, '--move')
    assert.doesNotMatch(report, /after the backup|outbox/)
    assert.match(report, /the backup's last commit was at 20\d\d-/)
  }
  await (await assertReads(await start('a'))).stop()
  await move('from-a', ['--path', path('a')], path('b'))
  await (await assertReads(await start('b'))).stop()
  await move('from-b', ['--path', path('b')], ...nats, '--shards', '1')
  await (await assertReads(await start('c', { cluster }))).pause({ reason: 'the gateway charges twice' })
  await move('from-c', nats, path('d'))
  const paused = await start('d')
  assert.equal((await paused.stats()).paused?.reason, 'the gateway charges twice')
  await paused.resume()
  await assertReads(paused)

  assert.match(await succeed('restore', path('from-a'), path('e')), /after the backup/)
  await move('from-e', ['--path', path('e')], path('f'))
  await sourceIs(await start('f'), { state: 'waiting' })
})

test('members, clients and commands say that a cluster is retired, and its members stop without waiting', async t => {
  const { path, start, nats, cluster, url } = await setUp(t)
  const logged: string[] = []
  const logger = { warn() {}, error: (fields: object) => void logged.push(JSON.stringify(fields)) }
  const options = { cluster, logger, limits: { leaveMsMax: NEVER_MS, stopMsMax: NEVER_MS } }
  const members = [await start('a', options), await start('b', options)]
  await using client = await connect({ ...JOB_OPTIONS, servers: url })
  await client.actor(job, 'j-1').start('j-1')
  assert.match(await succeed('backup', path('move'), '--retire', ...nats), /1 pending call\(s\) of 'print'/)

  for (const sender of [client, ...members]) {
    await assert.rejects(sender.actor(job, 'j-2').start('j-2'), RETIRED)
    await assert.rejects(sender.resume(), RETIRED)
    await assert.rejects(sender.backup(path('later')), RETIRED)
  }
  await assert.rejects(connect({ ...JOB_OPTIONS, servers: url }), RETIRED)
  for (const words of [['resume'], ['backup', path('later')]]) await assertFails(RETIRED, ...words, ...nats)
  const doctor = await perdure(undefined, 'doctor', ...nats)
  assert.match(doctor.stdout + doctor.stderr, RETIRED)
  await until(() => logged.find(line => RETIRED.test(line)))
  for (const member of members) await ended(member.stop())
  await assert.rejects(start('a', { cluster }), RETIRED)
  assert.match(
    (await perdure(undefined, 'backup', path('move'), '--retire', ...nats)).stderr,
    ALREADY_RETIRED,
  )

  await succeed('unretire', ...nats)
  await assertFails(/--move needs/, 'restore', path('move'), path('copy'), '--move')
  const reopened = await start('a', { cluster })
  assert.ok((await reopened.stats()).paused)
  await client.actor(job, 'j-2').start('j-2')
  assert.equal(await reopened.count(job), 2)
})

test('a retirement that fails opens the cluster only if the same run has closed it', async t => {
  const { path, start, nats, cluster, url, nc } = await setUp(t)
  let finish: (() => void) | undefined
  const slow = defineWorkflow({
    type: 'slow',
    version: '1',
    actors: { work: activity(() => new Promise<void>(resolve => (finish = resolve))) },
    *run({ work }) {
      yield* work()
    },
  })
  const member = await start('a', { cluster, actors: [slow, list] })
  const send = () => member.actor(list, 'ann').send(add(1), { start: OWNER })
  const to = path('move')
  await assertFails(/is not empty/, 'backup', path('.'), '--retire', ...nats)
  assert.equal((await member.stats()).paused, undefined)

  await member.actor(slow, 's').start()
  const finishAttempt = await until(() => finish)
  await assertFails(
    /stays paused.*1 attempt\(s\) have not ended/s,
    'backup',
    to,
    '--retire',
    '--timeout',
    '1ms',
    ...nats,
  )
  finishAttempt()
  await send()

  const resumed = await retireUntil(STEPS.closeCommands, url, to, () => member.resume())
  assert.match(resumed.stderr, /was resumed during its retirement/)
  assert.equal(existsSync(to), false)
  await send()

  await killAt(STEPS.cut, { url, nc, to })
  const repeat = await retireUntil(STEPS.cut, url, to, () => writeFileSync(to, ''))
  assert.match(repeat.stderr, /stays retired.*is a file/s)
  await assert.rejects(send(), RETIRED)
})
