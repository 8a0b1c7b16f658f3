/** With `defer`, machines that get their messages from NATS end after trouble as they would without it. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { headers } from '@nats-io/transport-node'
import { streamSource } from '#runtime/addons/source/index.ts'
import { type Client, createRuntime } from '#runtime/index.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { bookingIn, drawStory, paymentsOf } from '#test/support/early-stories.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { runningMember } from '#test/support/running-member.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const stories = await Promise.all(Array.from({ length: isSoak ? 200 : 24 }, (_, seed) => drawStory(seed)))
const endings = stories.map(({ ending }) => ending)
const silent = { warn() {}, error() {} }
type Booking = ReturnType<typeof bookingIn>

const read = async (client: Client, path: string) =>
  (await client.fetch(new Request(`http://shop.test${path}`))).text()

async function untilAllArrived(client: Client, booking: Booking): Promise<void> {
  for (const { key, events } of stories)
    await until(async () => {
      let count = 0
      for await (const { command } of client.actor(booking, key).history())
        if (command.kind === 'message') count++
      return count === events.length || undefined
    })
}

async function endOutage(client: Client, booking: Booking, directory: string): Promise<string[]> {
  writeFileSync(join(directory, 'ledger'), '')
  const found = []
  for (const { key } of stories) {
    // Between two deferred events no state is committed, so the first idle one is the last.
    const value = await until(async () => {
      const value = String((await client.actor(booking, key).getSnapshot())!.value)
      return value.endsWith('ing') ? undefined : value
    })
    found.push(`${value} ${paymentsOf(directory, `booking/${key}`)}`)
  }
  return found
}

async function afterBacklog(t: TestContext, defer?: string[]) {
  const { url: servers } = await serverFor(t)
  const { path: directory, remove } = temporaryDirectory()
  t.after(remove)
  const { js, jsm } = await connectionFor(t, servers)
  await jsm.streams.add({ name: 'IN', subjects: ['in.*'] })
  for (const { key, events } of stories)
    await Promise.all(events.map(event => js.publish(`in.${key}`, JSON.stringify(event))))
  const booking = bookingIn(directory, defer)
  const source = streamSource({
    name: 'in',
    servers,
    stream: 'IN',
    from: 'start',
    route: (message, to) =>
      void to.actor(booking, message.subject.slice(3)).send(message.json(), { start: {} }),
  })
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [booking],
    path: join(directory, 'data'),
    sources: [source],
    logger: silent,
    metrics: true,
  })
  await untilAllArrived(runtime, booking)
  const found = await endOutage(runtime, booking, directory)
  const letters = []
  for await (const { address } of runtime.deadLetters.list()) letters.push(address)
  return { found, letters, metrics: await read(runtime, '/metrics') }
}

test('after a backlog and an outage of the gateway', async t => {
  assert.deepEqual((await afterBacklog(t)).found, endings)
})

test('without the option, a possible second click is a dead letter, and a metric counts the refused events', async t => {
  const { found, letters, metrics } = await afterBacklog(t, [])
  for (const [index, { key }] of stories.entries())
    assert.ok(found[index] === endings[index] || letters.includes(`booking/${key}`), key)
  assert.match(metrics, /^perdure_ignored_early_events_total{type="booking"} [1-9]/m)
})

test('after an outage in which one of two members is killed', async t => {
  const members = new ChildMembers(t, new URL('../../support/early-member.ts', import.meta.url))
  const { directory } = members
  const { url } = await serverFor(t)
  const cluster = { servers: url, shards: 2 }
  const booking = bookingIn(directory)
  await members.start('a', { directory, cluster: { ...cluster, member: 'a' } })
  const survivor = await runningMember(t, [booking], { ...cluster, member: 'b' })
  assert.equal(survivor.owned.length, 1)
  const { js } = await connectionFor(t, url)
  for (const { key, events } of stories)
    await Promise.all(
      [{ type: '$start' }, ...events].map(event =>
        js.publish(`perdure.cmd.booking.${key}`, JSON.stringify(event)),
      ),
    )
  await untilAllArrived(survivor, booking)
  await members.end('a', 'SIGKILL')
  await until(() => survivor.owned.length === 2 || undefined)
  assert.deepEqual(await endOutage(survivor, booking, directory), endings)
  await survivor.stop()
})

test('a public request is told that its event is held, and can wait for the state after it', async t => {
  const { world, booking } = bookingWith()
  const cluster = await OperatedCluster.open(t, [booking])
  const member = await cluster.member('a')
  await member.actor(booking, 'b').start({})
  const nats = await connectionTo(t, cluster.server.url)
  const ask = async (event: object, options = {}) =>
    JSON.parse(
      (
        await nats.request('perdure.ask.booking.b', JSON.stringify(event), {
          timeout: TIMEOUT_MS,
          ...options,
        })
      ).string(),
    )
  assert.equal((await ask({ type: 'CONFIRM' })).held, true)
  const withUntil = headers()
  withUntil.set('Perdure-Until', 'confirmed')
  const refunded = ask({ type: 'REFUND', cents: 1 }, { headers: withUntil })
  await until(async () => (await read(member, '/actors/booking/b/why')).includes('REFUND') || undefined)
  world.error = undefined
  assert.deepEqual((await refunded).snapshot.context.refunds, [1])
})
