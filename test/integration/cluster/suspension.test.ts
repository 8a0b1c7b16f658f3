/** A faulty deploy and its repair, in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { testLimits } from '#test/support/timeouts.ts'

const PAID = { type: 'PAID' } as const

function orderWith(greeting: string) {
  return defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: PAID },
    actors: { mail: activity(async (_: { input: string }) => {}) },
    *run({ mail, receive }) {
      yield* mail(greeting)
      yield* receive('PAID')
      return 'shipped'
    },
  })
}

test('runs that do not replay are suspended, and a rollback resumes them with their events', async t => {
  const server = await startNatsServer()
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const [good, bad] = [orderWith('Hello'), orderWith('Hi')]
  const deploy = (order: typeof good) =>
    startRuntime({
      actors: [order],
      path,
      limits: { ...testLimits, leaveMsMax: 100 },
      logger: listeningLogger(),
      metrics: true,
      control: false,
      acceptBrokenRuns: order === bad,
      cluster: { servers: server.url, name: 'suspension', shards: 2 },
    })
  let runtime = await deploy(good)
  try {
    for (const key of ['sent', 'posted', 'asked'])
      await runtime.actor(good, key).start(undefined, { until: '#PAID' })
    await runtime.stop()

    runtime = await deploy(bad)
    await runtime.actor(bad, 'sent').send(PAID)
    const post = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(PAID),
    }
    const posted = await runtime.fetch(new Request('http://localhost/actors/order/posted/send', post))
    assert.ok(posted.ok, await posted.text())
    await assert.rejects(runtime.actor(bad, 'asked').ask(PAID), /is suspended/)
    await assert.rejects(runtime.actor(bad, 'asked').release(), /is suspended/)
    assert.match(await runtime.metrics(), /perdure_suspended_actors{type="order"} 3/)
    await runtime.stop()

    runtime = await deploy(good)
    for (const key of ['sent', 'posted']) assert.equal(await runtime.actor(good, key).output(), 'shipped')
    assert.equal((await runtime.actor(good, 'asked').ask(PAID)).handled, true)
    assert.match(await runtime.metrics(), /perdure_suspended_actors{type="order"} 0/)
    assert.equal((await runtime.stats()).deadLetters, 0)
  } finally {
    await runtime.stop()
    await server.stop()
  }
})
