import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { jobOf } from '#test/support/detaching-owner.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const greeterOf = (code: string) =>
  defineWorkflow({
    type: 'greeter',
    version: '1',
    types: { events: {} as { type: 'GREET' } },
    actors: { greet: activity(async () => code) },
    *run({ greet, receive }) {
      yield* receive('GREET')
      return yield* greet()
    },
  })

test('a member hands its directory over and goes on as a client; one that shares it becomes the member', async t => {
  const { url: servers } = await serverFor(t)
  const path = mkdtempSync(join(tmpdir(), 'perdure-shared-member-'))
  t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
  const limits = { ...testLimits, leaveMsMax: 100 }
  const start = (code: string, ifHeld: 'take' | 'share') =>
    createRuntime({ actors: [greeterOf(code)], path, ifHeld, limits, cluster: { servers, shards: 2 } })
  const greeter = greeterOf('none')

  await using old = await start('old', 'take')
  for (const key of ['a', 'b']) await old.actor(greeter, key).start(undefined)
  const output = old.actor(greeter, 'a').output()
  await using next = await start('new', 'take')
  await old.actor(greeter, 'a').send({ type: 'GREET' })
  assert.equal(await output, 'new')

  const backup = await old.backup(join(path, 'backup'))
  assert.deepEqual([backup.warnings, backup.bytes > 0], [[], true])
  await assert.rejects(next.backup(backup.to), { code: 'DirectoryNotEmpty' })

  await using standby = await start('standby', 'share')
  await next.stop()
  await standby.actor(greeter, 'b').send({ type: 'GREET' })
  assert.equal(await old.actor(greeter, 'b').output(), 'standby')
})

test('a member gives its activities takeoverGraceMs, and the next one waits for that', async t => {
  const { url: servers } = await serverFor(t)
  const path = mkdtempSync(join(tmpdir(), 'perdure-shared-member-'))
  t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
  const signals: AbortSignal[] = []
  const finish = gate()
  t.after(() => finish.open())
  const job = jobOf(async ({ signal }) => {
    signals.push(signal)
    await finish.opened
    signal.throwIfAborted()
    return 'finished'
  })
  const limits = { ...testLimits, leaveMsMax: 100, onceGraceMs: 0, takeoverGraceMs: 600_000 }
  const start = () =>
    createRuntime({ actors: [job], path, ifHeld: 'take', limits, cluster: { servers, shards: 1 } })
  const keys = ['once', 'plain']
  await using old = await start()
  for (const key of keys) await old.actor(job, key).start(key)
  await until(() => signals.length === keys.length || undefined)

  const stops = t.mock.method(ClusterMember.prototype, 'stop').mock
  let hasStarted = false
  const starting = start().finally(() => {
    hasStarted = true
  })
  // Once the member has no shard left, it only waits for its activities.
  await until(() => (stops.calls[0]?.this as ClusterMember | undefined)?.shards.length === 0 || undefined)
  const meanwhile = [stops.calls[0]?.arguments, signals.map(one => one.aborted), hasStarted]
  finish.open()
  await using next = await starting
  assert.deepEqual(meanwhile, [[{ graceMs: 600_000 }], [false, false], false])
  for (const key of keys) assert.equal(await next.actor(job, key).output(), 'finished')
  assert.equal(signals.length, keys.length)
})
