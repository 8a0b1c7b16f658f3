/** The deploy pass in a cluster: a version that only another member has, and a failover in the middle of the pass. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type AnyDefinition, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Link } from '#test/support/faults/link.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { joinMember, owningAll } from '#test/support/members.ts'
import { until, untilEqual } from '#test/support/until.ts'

async function clusterOf(t: TestContext, shards: number) {
  const server = await startNatsServer()
  const { path, remove } = temporaryDirectory()
  const links = new Map<ClusterMember, Link>()
  t.after(async () => {
    for (const [member, link] of links) {
      await link.heal()
      await member.stop()
      await link.close()
    }
    await server.stop()
    remove()
  })
  const start = async (name: string, definition: AnyDefinition): Promise<ClusterMember> => {
    const link = await Link.to(Number(new URL(server.url).port))
    const member = await joinMember({
      actors: [definition],
      path: join(path, name),
      limits: { deployWaitMsMax: 200, leaveMsMax: 1_000 },
      logger: { warn() {}, error() {} },
      control: false,
      acceptBrokenRuns: true,
      cluster: { servers: link.url, name: 'pass', shards, member: name },
    })
    links.set(member, link)
    return member
  }
  return { start, cutOff: (member: ClusterMember) => links.get(member)!.partition() }
}

const keysUpTo = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`)

const suspendedCount = async (member: ClusterMember) =>
  (await member.problems()).reduce((sum, { kind, count }) => sum + (kind === 'suspended' ? count : 0), 0)

test('a version is missing only when no live member has it', async t => {
  const { start } = await clusterOf(t, 8)
  const machine = createMachine({ id: 'claim', initial: 'review', states: { review: {} } })
  const first = defineMachine({ machine, version: '1' })
  const second = defineMachine({ machine, version: '2', previous: [first] })
  const newer = await start('a', second)
  await owningAll(newer)
  await Promise.all(keysUpTo(40).map(key => newer.actor(second, key).start()))

  const older = await start('b', first)
  await owningAll(newer, older)
  const finding = await until(async () =>
    (await newer.api.doctor()).find(({ found }) => /leaves out/.test(found)),
  )
  assert.match(finding.found, /checked 0 of \d+ .* leaves out claim@2 while another member has that code/)
  assert.equal(await suspendedCount(newer), 0)

  await newer.stop()
  await untilEqual(() => suspendedCount(older), 40)
})

test('after a failover in the middle of the pass, the new owner gives all other runs their timeout', async t => {
  const { start, cutOff } = await clusterOf(t, 1)
  const RUNS = 150
  const requestWith = (options: object, onReplay = () => {}): AnyDefinition =>
    defineWorkflow({
      type: 'request',
      version: '1',
      *run({ receive }) {
        onReplay()
        yield* receive('APPROVE', options)
      },
    })
  const old = await start('a', requestWith({}))
  await owningAll(old)
  await Promise.all(keysUpTo(RUNS).map(key => old.actor(requestWith({}), key).start(undefined as never)))
  // The pause holds the pass back until both members have joined.
  await old.pause()
  await old.stop()

  // Slow replays leave time to cut the owner off in the middle of its pass.
  let replayMs = 30
  const edited = requestWith({ timeoutMs: 1 }, () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, replayMs)
  })
  const members = [await start('a', edited), await start('b', edited)]
  await owningAll(...members)
  const owner = members.find(({ owned }) => owned.length > 0)!
  const standby = members.find(member => member !== owner)!
  await owner.resume()
  const waiting = () => standby.count(edited, { status: 'active' })
  const left = await until(async () => [await waiting()].find(count => count < RUNS))
  await cutOff(owner)
  replayMs = 0
  assert.ok(left > 0)
  await untilEqual(waiting, 0)
})
