/** Runs the files of the guide to devices. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Client, Runtime } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { between } from '#test/support/faults/link.ts'
import { importPage, type PageMachine } from '#test/support/import-page.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { lettersOf } from '#test/support/outbox-actors.ts'
import { apiOf, rawStream } from '#test/support/source-fixture.ts'
import { until, untilEqual } from '#test/support/until.ts'

interface Guide {
  charger: PageMachine
  startFleet(path: string, servers: string, tenants: string[]): Promise<Runtime>
}

const PAGE = 'docs/guides/devices.md'
const BEAT = { type: 'BEAT', amps: 16 }
const guide = await importPage<Guide>(PAGE)

/** The sources connect through `link`, and the publisher directly. */
async function setUp(t: TestContext, { startFleet }: Guide = guide) {
  const directory = temporaryDirectory()
  let runtime: Runtime | undefined
  t.after(async () => {
    await runtime?.stop()
    await link.close()
    directory.remove()
  })
  const { url: servers } = await serverFor(t)
  const link = await between(servers)
  const { publish } = await rawStream(t, servers, { name: 'UPLINK', subjects: ['up.>'] })
  async function start(): Promise<Runtime> {
    runtime = await startFleet(directory.path, link.url, ['acme', 'bolt'])
    return runtime
  }
  return { link, publish, start }
}

function beats(count: number, amps: number): string[] {
  return Array(count).fill(JSON.stringify({ amps }))
}

async function stateOf(client: Client, key: string, { charger }: Guide = guide) {
  const snapshot = await client.actor(charger, key).getSnapshot()
  return snapshot && { value: snapshot.value, ...snapshot.context }
}

async function alarmsOf(client: Client, key: string, { charger }: Guide = guide): Promise<number> {
  let alarms = 0
  for await (const { value } of client.actor(charger, key).history()) if (value === 'offline') alarms++
  return alarms
}

test('heartbeats keep a charger online, and two minutes of silence raise one alarm', async () => {
  await using runtime = await createTestRuntime({ actors: [guide.charger] })
  for (let count = 0; count < 10; count++) {
    await runtime.actor(guide.charger, 'a').send(BEAT)
    await runtime.advance('20s')
    assert.equal((await stateOf(runtime, 'a')).value, 'online')
  }
  await runtime.advance('99s')
  assert.equal(await alarmsOf(runtime, 'a'), 0)
  await runtime.advance('1s')
  assert.equal(await alarmsOf(runtime, 'a'), 1)
})

test('an outage raises no alarm for a charger that returns, and one for a charger that does not', async t => {
  const [silenceMs, graceMs] = [5_000, 500]
  const quick = await importPage<Guide>(PAGE, code =>
    code.replace('silence: 60_000, grace: 60_000', `silence: ${silenceMs}, grace: ${graceMs}`),
  )
  const { link, publish, start } = await setUp(t, quick)
  const runtime = await start()
  // The shortened timers would not wait if they began while the runtime catches up after its start.
  await untilEqual(async () => (await apiOf(runtime).system()).catchingUp, undefined)
  await Promise.all(['up.acme.alive', 'up.acme.dead'].map(subject => publish(beats(1, 16), subject)))
  for (const key of ['acme:alive', 'acme:dead']) await until(() => stateOf(runtime, key, quick))
  await link.refuse()
  // The outage lasts for longer than both timers together.
  await delay(silenceMs + 2 * graceMs)
  await publish(beats(1, 32), 'up.acme.alive')
  await link.heal()
  await untilEqual(async () => (await stateOf(runtime, 'acme:alive', quick)).amps, 32)
  assert.equal(await alarmsOf(runtime, 'acme:alive', quick), 0)
  await untilEqual(() => alarmsOf(runtime, 'acme:dead', quick), 1)
})

test("a tenant's heartbeat does not wait behind another tenant's flood", async t => {
  const { publish, start } = await setUp(t)
  for (let count = 0; count < 20; count++) await publish(beats(1_000, 16), 'up.acme.noisy')
  await publish(beats(1, 16), 'up.bolt.quiet')
  await publish(beats(1, 32), 'up.acme.noisy')
  const runtime = await start()
  await until(() => stateOf(runtime, 'bolt:quiet'))
  await untilEqual(async () => (await stateOf(runtime, 'acme:noisy'))?.amps, 32)
  for await (const { position } of runtime.actor(guide.charger, 'bolt:quiet').history())
    assert.ok(position < 20_000, `the heartbeat was applied at position ${position}`)
})

test('a broken charger stops no source, and leaves no dead letter', async t => {
  const { publish, start } = await setUp(t)
  const runtime = await start()
  const garbage = ['', '{"amps":', 'null', '{"amps":"16"}', new Uint8Array([0xff, 0xfe])]
  await publish(Array(30).fill(garbage).flat(), 'up.acme.broken')
  await publish(beats(150, 16), `up.acme.${'x'.repeat(300)}`)
  await publish(beats(1, 16), 'up.acme.sound')
  await untilEqual(async () => (await stateOf(runtime, 'acme:sound'))?.amps, 16)
  assert.equal((await stateOf(runtime, 'acme:broken')).malformed, 150)
  assert.deepEqual(await lettersOf(runtime), [])
})
