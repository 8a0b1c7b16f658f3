/**
 * What a running member learns around a partition may be stale, and must not count as a loss. A server that runs on an
 * older copy of its store answers as a deposed leader does.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cp } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { between } from '#test/support/faults/link.ts'
import { strict } from '#test/support/http-fixture.ts'
import { owningAll } from '#test/support/members.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const ADVICE = /restore the servers|delete the streams/
const logOf = ({ errors, warnings }: RepairFixture) => JSON.stringify([errors, warnings])

/** A member that has added 10, and has stopped its shard because the server shows only 5. */
async function stoppedMember(t: TestContext, acceptLogLoss: boolean) {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await fixture.keepServer()
  const member = await fixture.start('m1', { acceptLogLoss }, { mismatchCheckMs: 700, clusterLagMsMax: 100 })
  await add(member, 's-1', 5)
  await fixture.server.kill()
  await fixture.keep(fixture.server.storeDir, 'newest')
  await fixture.bringBack(fixture.server.storeDir)
  await fixture.server.restart()
  await until(
    () => member.broken.has(0) || undefined,
    () => logOf(fixture),
  )
  assert.doesNotMatch(logOf(fixture), ADVICE)
  return { fixture, member }
}

test('a stopped shard continues once the log has its commits again, and acceptLogLoss gives up nothing', async t => {
  const { fixture, member } = await stoppedMember(t, true)
  await fixture.restoreServer('newest')
  await until(
    () => member.owned[0],
    () => logOf(fixture),
  )
  assert.equal(await add(member, 's-1', 1), 11)
  assert.deepEqual(await fixture.aside('m1'), [])
  assert.doesNotMatch(logOf(fixture), ADVICE)
})

test('acceptLogLoss applies to a running member once the loss has lasted', async t => {
  const { fixture, member } = await stoppedMember(t, true)
  assert.deepEqual(await fixture.aside('m1'), [])
  await until(
    () => member.owned[0],
    () => logOf(fixture),
  )
  assert.equal(await totalOf(member, 's-1'), 5)
  assert.equal((await fixture.aside('m1')).length, 1)
})

test('a stopped standby whose last commit is purged meanwhile continues from a checkpoint', async t => {
  const fixture = await RepairFixture.open(t)
  const outdated = await serverFor(t)
  const start = async (id: string) => {
    const link = await switchableLink(t, fixture.server.port)
    return { link, member: await fixture.start(id, { servers: link.url }, { mismatchCheckMs: 2_000 }) }
  }
  const both = [await start('m1'), await start('m2')]
  await owningAll(...both.map(({ member }) => member))
  const owner = both.find(({ member }) => member.owned.length > 0)!.member
  const { member: standby, link } = both.find(({ member }) => member !== owner)!
  await add(owner, 's-1', 5)
  await outdated.kill()
  process.kill(fixture.server.pid, 'SIGSTOP')
  await cp(fixture.server.storeDir, outdated.storeDir, { recursive: true })
  process.kill(fixture.server.pid, 'SIGCONT')
  await outdated.restart()
  await add(owner, 's-1', 5)
  await until(() => standby.shards[0]?.journal?.position === owner.shards[0]!.journal!.position || undefined)

  link.switchTo(outdated.port)
  await until(
    () => standby.broken.has(0) || undefined,
    () => logOf(fixture),
  )
  link.switchTo(undefined)
  await add(owner, 's-2', 1)
  // An erasure purges the log up to a new checkpoint. It first waits until the standby's lease has expired.
  await owner.actor(strict, 's-2').erase({ wait: true })
  link.switchTo(fixture.server.port)

  const isAdvised = () => ADVICE.test(logOf(fixture))
  await until(
    () => isAdvised() || (!standby.broken.has(0) && standby.shards[0]?.readTo !== undefined) || undefined,
  )
  assert.doesNotMatch(logOf(fixture), ADVICE)
})

test('an erasure leaves out a member that is removed while a request to it is on its way', async t => {
  const fixture = await RepairFixture.open(t)
  const slowLink = await between(fixture.server.url)
  const owner = await fixture.start('m1', { servers: slowLink.url })
  t.after(() => slowLink.close())
  await add(owner, 's-1', 1)
  const link = await switchableLink(t, fixture.server.port)
  await owningAll(owner, await fixture.start('m2', { servers: link.url }))
  link.switchTo(undefined)
  // The erasure repeats its request to m2 until that is removed. Over this link, one is nearly always on its way.
  await slowLink.slow(100)
  const removed = until(() => owner.membership.members().length === 1 || undefined)
  await Promise.all([owner.actor(strict, 's-1').erase({ wait: true }), removed.then(() => slowLink.slow(0))])
  assert.equal(await owner.actor(strict, 's-1').getSnapshot(), undefined)
})

/** A link whose target can change. A change closes its connections, and without a target it refuses new ones. */
async function switchableLink(t: TestContext, firstTarget: number) {
  let target: number | undefined = firstTarget
  const sockets: Socket[] = []
  const server = createServer({ noDelay: true }, near => {
    if (target === undefined) return void near.destroy()
    const far = connect({ port: target, host: '127.0.0.1', noDelay: true })
    sockets.push(near, far)
    pipeline(near, far, near, () => {})
  })
  const switchTo = (next: number | undefined) => {
    target = next
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    switchTo(undefined)
    server.close()
  })
  return { url: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`, switchTo }
}

test('a real loss keeps its shard stopped and its journal, also after the log has grown past it', async t => {
  const { fixture, member } = await stoppedMember(t, false)
  await member.membership.drain()
  const other = await fixture.start('m2', { acceptLogLoss: true })
  assert.equal(await add(other, 's-1', 20), 25)
  await until(
    () => ADVICE.exec(String(member.broken.get(0))) ?? undefined,
    () => logOf(fixture),
  )

  // Each check asks for the message at which the journal ends.
  const nc = await connectionTo(t, fixture.server.url)
  const sequence = Number(/expected message (\d+) of log/.exec(String(member.broken.get(0)))![1])
  let checks = 0
  nc.subscribe('$JS.API.STREAM.MSG.GET.PERDURE_JOURNAL', {
    callback(_, request) {
      if (request.json<{ seq?: number }>().seq === sequence) checks++
    },
  })
  await until(() => checks >= 3 || undefined)
  assert.deepEqual([member.broken.has(0), member.shards, await fixture.aside('m1')], [true, [], []])

  await fixture.stopAll()
  await fixture.restoreServer('newest')
  assert.equal(await totalOf(await fixture.start('m1'), 's-1'), 10)
})

/** After `cut`, a new connection waits until its greeting matches what is admitted. */
async function selectiveLink(t: TestContext, port: number) {
  const sockets: Socket[] = []
  let isAdmitted = (_greeting: string) => true
  const server = createServer({ noDelay: true }, near => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true })
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
    near.on('close', () => far.destroy())
    far.pipe(near).once('data', async greeting => {
      near.pause()
      await until(() => near.destroyed || isAdmitted(String(greeting)) || undefined)
      far.write(greeting)
      near.pipe(far)
    })
  })
  const cut = () => {
    isAdmitted = () => false
    for (const socket of sockets.splice(0)) socket.destroy()
  }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    server.close()
    cut()
  })
  return {
    url: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`,
    cut,
    admit(test: typeof isAdmitted) {
      isAdmitted = test
    },
  }
}

test('an owner that was cut off returns, although its successor has purged the commands', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const link = await selectiveLink(t, fixture.server.port)
  const first = await fixture.start('m1', { servers: link.url }, { mismatchCheckMs: NEVER_MS })
  await add(first, 's-1', 5)
  link.cut()
  const second = await fixture.start('m2', {}, { commandsPurgeMs: 100 })
  await add(second, 's-1', 5)
  const { streams, consumers } = await managerOf(await connectionTo(t, fixture.server.url))
  await until(async () => (await streams.info('PERDURE_COMMANDS')).state.messages === 1 || undefined)

  // It reads its inbox before it learns that it has lost the shard: its watch has expired, as after a long cut.
  for await (const { name, stream_name, push_bound } of consumers.list('KV_perdure_shards'))
    if (!push_bound) await consumers.delete(stream_name, name).catch(() => {})
  link.admit(greeting => !greeting.includes('heartbeat'))
  await until(() => first.owned.length === 0 || undefined)
  link.admit(() => true)
  await until(() => first.membership.isValid() || undefined)
  await fixture.stop('m2')
  await until(
    () => first.owned[0],
    () => logOf(fixture),
  )
  assert.equal(await add(first, 's-1', 1), 11)
  assert.deepEqual(await fixture.aside('m1'), [])
  assert.doesNotMatch(logOf(fixture), ADVICE)
})
