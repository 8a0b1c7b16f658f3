/** `perdure pause`, `resume` and the pause of a restored copy, on data directories and clusters. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { jetstreamManager } from '@nats-io/jetstream'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { createRuntime, type Runtime, type RuntimeOptions } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { callsOf, payments } from '#test/support/payments.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

function shop(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const started: Runtime[] = []
  t.after(async () => {
    await Promise.all(started.map(one => one.stop()))
    remove()
  })
  const made = payments()
  const logged: string[] = []
  const logger = { warn: (_: object, message: string) => void logged.push(message), error() {} }
  const limits = { ...testLimits, leaveMsMax: 100, shardAwayMsMax: TIMEOUT_MS }
  const at = (name: string) => join(path, name)
  const start = async (name: string, options: Partial<RuntimeOptions> = {}) => {
    const runtime = await createRuntime({
      actors: [made.payment],
      path: at(name),
      logger,
      limits,
      ...options,
    })
    started.push(runtime)
    return runtime
  }
  return { ...made, logged, at, start }
}

async function run(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await perdure(undefined, ...words)
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

test('a paused directory says so everywhere, and stays paused until it is resumed', async t => {
  const { payment, calls, logged, at, start } = shop(t)
  await assert.rejects(start('data', { paused: 'false' as never }), /true or false/)
  await assert.rejects(start('data', { paused: true, time: 'event' }), /cannot be paused/)
  const first = await start('data', { paused: true, ifHeld: 'take' })
  await first.actor(payment, 'a').start({ name: 'a' })
  const second = await start('data', { metrics: true, ifHeld: 'take' })
  assert.equal(logged.filter(line => line.startsWith('the runtime is paused')).length, 2)
  assert.match(await second.metrics(), /^perdure_paused 1$/m)
  assert.match(await run('doctor', '--path', at('data')), /poor +paused +since .*: started paused/)
  await second.backup(at('backup'))
  await first.stop()
  await second.stop()
  assert.match(await run('stats', '--path', at('data')), /paused +since/)

  await run('restore', at('backup'), at('restored'))
  const restored = await start('restored')
  assert.equal((await restored.stats()).paused?.reason, 'restored from a backup')
  const problems = async (...flags: string[]) => {
    const { code, stdout, stderr } = await perdure(at('restored'), 'problems', ...flags)
    return `${code} ${stdout}${stderr}`
  }
  const noted = /^0 no problems\nperdure: the runtime is paused .*restored from a backup.*'perdure resume'\n$/
  assert.match(await problems(), noted)
  assert.equal(await problems('--json'), '0 ')
  await restored.stop()
  assert.match(await problems(), noted)
  assert.deepEqual(calls, [])
  assert.equal(await run('resume', '--path', at('restored')), 'resumed\n')
  assert.equal(await problems(), '0 no problems\n')
  await (await start('restored')).actor(payment, 'a').output()
  assert.deepEqual(calls, callsOf('a'))
})

test('a paused cluster takes in a member and gets other shards, and no activity is repeated or lost', async t => {
  const { payment, calls, respond, at, start } = shop(t)
  const { url: servers } = await serverFor(t)
  const member = (id: string, name: string, shards: number) =>
    start(id, { cluster: { servers, name, shards, member: id } }) as Promise<ClusterMember>
  const inCluster = (name: string) => ['--nats', servers, '--cluster-name', name]
  const first = await member('m1', 'old', 2)
  const slow = ['slow1', 'slow2', 'slow3']
  for (const name of slow) await first.actor(payment, name).start({ name })
  await until(() => calls[2])
  assert.equal((await perdure(undefined, 'pause', '--timeout', '1ms', ...inCluster('old'))).code, 1)

  // As over HTTP and from the command line, which wait out no outage.
  const whileMoving = first.api.pause({})

  // The attempts go on where they have begun, and the new owner waits for them.
  const second = await member('m2', 'old', 2)
  await first.drain()
  await until(() => second.owned[1])
  await until(() =>
    assert.rejects(second.pause({ timeoutMs: 0 }), { details: { running: 3 } }).then(() => true),
  )
  respond()
  await second.pause({ timeoutMs: TIMEOUT_MS })
  assert.deepEqual(await whileMoving, { running: 0 })
  const later = ['a', 'b', 'c', 'd']
  for (const name of later) await second.actor(payment, name).start({ name })
  await second.backup(at('backup'))
  await Promise.all([first.stop(), second.stop()])

  await run('restore', at('backup'), '--shards', '3', ...inCluster('new'))
  const third = await member('m3', 'new', 3)
  assert.equal(await third.count(payment, { status: 'active' }), 7)
  assert.match(await run('doctor', ...inCluster('new')), /poor +paused +since .*: restored from a backup/)
  assert.match(await run('format', 'hold', ...inCluster('new')), /held +since/)
  assert.equal(calls.length, 3)
  await run('resume', ...inCluster('new'))
  for (const name of [...slow, ...later]) await third.actor(payment, name).output()
  assert.deepEqual(calls.sort(), callsOf(...slow, ...later))

  await start('m4', { paused: true, cluster: { servers, name: 'new' } })
  await until(() => third.membership.pause)
})

test('a pause and its end outlast the loss of the members bucket while no member runs', async t => {
  const { payment, calls, start } = shop(t)
  const { url: servers } = await serverFor(t)
  const { streams } = await jetstreamManager(await connectionTo(t, servers))
  const member = (id: string) => start(id, { cluster: { servers, name: 'shop', shards: 1, member: id } })
  const afterLoss = async (last: Runtime) => {
    await last.stop()
    await streams.delete('KV_shop_members')
    return member('m1')
  }
  const first = await member('m1')
  await first.pause({ reason: 'moved' })
  await first.actor(payment, 'a').start({ name: 'a' })
  await (await member('away')).stop()
  const second = await afterLoss(first)
  assert.equal((await second.stats()).paused?.reason, 'moved')
  assert.deepEqual(calls, [])
  await second.resume()
  // It has missed the resume, and must not pause again.
  await (await member('away')).stop()
  await second.actor(payment, 'a').output()
  assert.equal((await (await afterLoss(second)).stats()).paused, undefined)
})

test('a plain copy of a backup starts paused, until it is resumed once', async t => {
  const { payment, calls, logged, at, start } = shop(t)
  const original = await start('data', { paused: true })
  await original.actor(payment, 'a').start({ name: 'a' })
  await original.backup(at('backup'))
  for (const copy of ['copy', 'edited', 'resumed']) cpSync(at('backup'), at(copy), { recursive: true })
  logged.length = 0

  const copy = await start('copy')
  assert.equal((await copy.stats()).paused?.reason, 'copied from a backup')
  assert.match(logged.join(), /the runtime is paused.*'perdure resume'/)
  await run('quarantine', 'payment/a', 'it was paid since', '--path', at('edited'))
  assert.ok((await (await start('edited')).stats()).paused)
  assert.deepEqual(calls, [])

  assert.equal(await run('resume', '--path', at('resumed')), 'resumed\n')
  const resumed = await start('resumed')
  await resumed.actor(payment, 'a').output()
  await resumed.stop()
  // Release 1.7 has left the manifest in a copy on which it ran.
  cpSync(at('backup/backup.json'), at('resumed/backup.json'))
  assert.equal((await (await start('resumed')).stats()).paused, undefined)
})
