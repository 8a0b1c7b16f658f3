/** The index of attributes in a cluster: after a rolling deploy, and when only one shard has failed to index an actor. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type AnyDefinition, defineMachine, type PerdureError } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { joinMember, owningAll, UNTIL_DRAINED } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { until } from '#test/support/until.ts'

const machine = createMachine({
  id: 'order',
  context: ({ input }: { input: string | null }) => ({ customer: input }),
})
const before = defineMachine({ machine, version: '1' })
const order = defineMachine({
  machine,
  version: '1',
  attributes: ({ context }) => ({ customer: context.customer!.toLowerCase() }),
})

async function clusterFor(t: TestContext, shards: number) {
  const running = new Set<ClusterMember>()
  t.after(() => Promise.all(Array.from(running, member => member.stop())))
  const { url: servers } = await serverFor(t)
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const options = { logger: { warn() {}, error() {} }, limits: UNTIL_DRAINED }
  return {
    async start(member: string, definition: AnyDefinition) {
      const cluster = { servers, shards, member }
      const started = await joinMember({
        ...options,
        actors: [definition],
        path: join(path, member),
        cluster,
      })
      await owningAll(...running.add(started))
      return started
    },
    async stop(member: ClusterMember) {
      running.delete(member)
      await member.stop()
      await owningAll(...running)
    },
  }
}

/** Returns the number of Ann's orders, or the message of an error that waiting will not end. */
const searched = (member: ClusterMember) =>
  until(() =>
    member
      .count(order, { where: { customer: 'ann' }, complete: true })
      .then(String, (error: PerdureError) => (error.retryable ? undefined : error.message)),
  )

test('a takeover indexes the actors that a member with earlier code has written', async t => {
  const { start, stop } = await clusterFor(t, 1)
  const first = await start('a', order)
  await Promise.all(Array.from({ length: 100 }, (_, n) => first.actor(order, `a-${n}`).start('bob')))
  await first.actor(order, 'x').start('ann')
  await until(async () => (await first.api.suggest({ type: 'order' })).isIndexed || undefined)
  const old = await start('b', before)
  await stop(first)
  await old.actor(before, 'y').start('ann')
  const second = await start('a', order)
  await stop(old)
  assert.equal(await searched(second), '2')
})

test('a complete search fails if any shard has failed to index an actor', async t => {
  const { start, stop } = await clusterFor(t, 2)
  const old = await start('a', before)
  for (const key of 'abcdefgh') await old.actor(before, key).start(key === 'a' ? null : 'ann')
  await stop(old)
  const member = await start('a', order)
  await until(async () => (await member.api.suggest({ type: 'order' })).isIndexed || undefined)
  assert.match(await searched(member), /'attributes' has thrown.*for an erasure, use 'mentions'/)
})
