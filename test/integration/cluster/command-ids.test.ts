/** An id that has left its actor's record is still known wherever the actor goes, and to every kind of client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { type Client, connect, defineStore } from '#runtime/index.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { inspectionLimits, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

let centsMax = 100
const purse = defineStore({
  type: 'purse',
  version: '1',
  create: () => undefined,
  schemas: { events: { add: z.object({ cents: z.number().refine(cents => cents <= centsMax) }) } },
  store: {
    context: { cents: 0 },
    on: { add: ({ cents }, event: { cents: number }) => ({ cents: cents + event.cents }) },
  },
})

const KEYS = ['ann', 'bob', 'cy']
type Sender = Pick<Client, 'actor'>

const pay = (from: Sender, key: string, id: string) =>
  from.actor(purse, key).send({ type: 'add', cents: 100 }, { id })

test('ids stay known through a failover, restores between both modes, and a stricter schema', async t => {
  const fixture = await BackupFixture.open(t, [purse])
  const { url: servers } = await serverFor(t)
  const paid: string[] = []
  const payAndFlood = async (from: Sender, id: string) => {
    centsMax = 100
    paid.push(id)
    for (const key of KEYS) {
      await pay(from, key, id)
      const sends = Array.from({ length: 70 }, () => from.actor(purse, key).send({ type: 'add', cents: 0 }))
      await Promise.all(sends)
    }
    centsMax = 50
  }
  const assertKnown = async (from: Sender) => {
    for (const key of KEYS) {
      for (const id of paid) assert.equal((await pay(from, key, id)).duplicate, true, `${key} ${id}`)
      await assert.rejects(pay(from, key, 'new'), { code: 'InvalidEvent' })
      assert.equal((await from.actor(purse, key).getSnapshot())?.context.cents, 100 * paid.length)
    }
  }

  await payAndFlood(await fixture.start('first'), 'embedded')
  {
    await using client = await connect({ actors: [purse], path: fixture.path('first'), limits: testLimits })
    await assertKnown(client)
  }
  await report('backup', fixture.path('up'), '--path', fixture.path('first'))
  await fixture.stopAll()

  await restoreAndResume(fixture.path('up'), '--nats', servers, '--shards', '2')
  const a = await fixture.start('a', { cluster: { servers } })
  await assertKnown(a)
  await payAndFlood(a, 'cluster')
  const b = await fixture.start('b', { cluster: { servers } })
  await a.stop()
  await assertKnown(b)
  const posted = await b.fetch(
    new Request('http://localhost/actors/purse/ann/send', {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': 'cluster' },
      body: JSON.stringify({ type: 'add', cents: 100 }),
    }),
  )
  assert.equal(posted.status, 200, await posted.text())
  await report('backup', fixture.path('down'), '--nats', servers)
  await fixture.stopAll()

  await restoreAndResume(fixture.path('down'), fixture.path('last'))
  await assertKnown(await fixture.start('last'))
  await fixture.stopAll()
  fixture.verify('last')
  assert.deepEqual(fixture.errors, [])
})

test('a command that is resent while its shard has no owner is a duplicate only if its id was used before', async t => {
  centsMax = 100
  const fixture = await RepairFixture.open(t, [purse])
  const { url: servers } = fixture.server
  await pay(await fixture.start('a'), 'ann', 'old')
  const limits = { ...inspectionLimits, clusterAnswerMs: 10 }
  await using client = await connect({ actors: [purse], servers, limits })
  await fixture.stop('a')
  const { streams } = await managerOf(await connectionTo(t, servers))
  const stored = async () => (await streams.info('PERDURE_COMMANDS')).state.last_seq
  const before = await stored()
  const sent = Promise.all([pay(client, 'ann', 'old'), pay(client, 'bob', 'new')])
  await until(async () => (await stored()) >= before + 5 || undefined)
  await fixture.start('a')
  assert.deepEqual(
    (await sent).map(one => one.duplicate),
    [true, false],
  )
})
