/** Waits for an actor that retention or erasure removes: in its runtime, through `connect`, and in a cluster. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { UnavailableError } from '#actors/errors/errors.ts'
import { limitsWith } from '#actors/limits/limits.ts'
import { BaseClient } from '#runtime/api/client/base-client.ts'
import { RemoteService } from '#runtime/api/remote/remote-service.ts'
import type { Transport } from '#runtime/api/remote/transport.ts'
import { connect, createRuntime, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { engineFixture, gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { runningMember } from '#test/support/running-member.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { verbTransport } from '#test/support/verb-transport.ts'

const jobOf = (type: string, retention: { retainMs?: number; rememberIdsMs?: number }) =>
  defineWorkflow({
    type,
    version: '1',
    ...retention,
    types: { events: {} as { type: 'GO' } },
    *run({ receive }) {
      yield* receive('GO')
      return 7
    },
  })
const [brief, kept] = [jobOf('brief', { retainMs: 0, rememberIdsMs: 0 }), jobOf('kept', {})]
const light = defineMachine({
  machine: createMachine({ id: 'light' }),
  version: '1',
  retainMs: 0,
  rememberIdsMs: 0,
})
const actors = [brief, kept, light]
const { askTimeoutMs } = limitsWith({})
const notFound = (wait: Promise<unknown>) => assert.rejects(wait, { code: 'NotFound' })

suite('a wait for a missing actor', () => {
  test('fails after askTimeoutMs if its type has retainMs, unless the actor is started before', async () => {
    await using rt = await engineFixture(actors)
    const failed = [
      notFound(rt.actor(brief, 'gone').output()),
      notFound(rt.actor(brief, 'gone').waitFor('#GO')),
      notFound(rt.actor(light, 'gone').output()),
      assert.rejects(rt.actor(brief, 'gone').output({ timeoutMs: 5 }), { code: 'Timeout' }),
    ]
    const late = rt.actor(brief, 'late')
    const output = late.output()
    await rt.advance(askTimeoutMs - 1)
    await late.start()
    await rt.advance(10 * askTimeoutMs)
    await Promise.all(failed)
    await late.send({ type: 'GO' })
    assert.equal(await output, 7)
  })

  test('goes on with one warning for other types', async () => {
    const logger = listeningLogger()
    await using rt = await engineFixture(actors, {}, logger)
    const output = rt.actor(kept, 'late').output()
    await rt.advance(askTimeoutMs - 1)
    assert.deepEqual(logger.logged, [])
    await rt.advance(10 * askTimeoutMs)
    assert.match(logger.logged.join('\n'), /^the awaited actor does not exist.*$/)
    await rt.actor(kept, 'late').start()
    await rt.actor(kept, 'late').send({ type: 'GO' })
    assert.equal(await output, 7)
  })
})

test('an actor that is deleted while a client is disconnected fails only its own waits', async () => {
  await using rt = await engineFixture(actors)
  const { api, bindings, service } = rt.engine
  const back = gate()
  const remote = new RemoteService({
    ...{ bindings, clock: service.clock, limits: service.limits, logger: console, mintId: () => 'unused' },
    transport: verbTransport(
      {
        get: api.get.bind(api),
        async *changes(request: Parameters<typeof api.changes>[0]) {
          await back.opened
          yield* api.changes(request)
        },
      },
      service.limits,
    ),
  })
  const client = new BaseClient(remote, console)
  for (const key of ['gone', 'other']) await rt.actor(brief, key).start()
  const [gone, other] = [
    notFound(client.actor(brief, 'gone').output()),
    client.actor(brief, 'other').output(),
  ]
  await client.actor(brief, 'gone').getSnapshot()
  await rt.actor(brief, 'gone').send({ type: 'GO' })
  await rt.advance(3_600_000)
  back.open()
  await gone
  await rt.actor(brief, 'other').send({ type: 'GO' })
  assert.equal(await other, 7)
  remote.end(new UnavailableError('the test ends'))
})

async function embedded(t: TestContext, isConnected: boolean) {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors, path, limits: memberLimits })
  const client = isConnected ? await connect({ actors, path, limits: memberLimits }) : runtime
  t.after(async () => {
    await client.close()
    await runtime.stop()
    remove()
  })
  return client
}

async function clustered(t: TestContext) {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: 2, name: 'deleting' }
  await runningMember(t, actors, cluster)
  const client = await connect({ ...cluster, actors, limits: memberLimits })
  t.after(async () => {
    await client.close()
    await server.stop()
  })
  return client
}

const places = {
  'in its runtime': (t: TestContext) => embedded(t, false),
  'through connect': (t: TestContext) => embedded(t, true),
  'in a cluster': clustered,
}

for (const [place, open] of Object.entries(places))
  test(`output() ${place} tells an erasure from a termination`, async t => {
    const client = await open(t)
    const [erased, ended] = [client.actor(kept, 'erased'), client.actor(kept, 'ended')]
    await Promise.all([erased.start(), ended.start()])
    const failed = [notFound(erased.output()), assert.rejects(ended.output(), { code: 'StepFailed' })]
    await Promise.all([erased.erase(), ended.terminate('by hand'), ...failed])
  })

test('the owner in a cluster tells a subscriber that comes back that its actor is gone', async t => {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: 1, name: 'returning' }
  const member = await runningMember(t, actors, cluster)
  t.after(() => server.stop())
  const { snapshot } = await member.actor(kept, 'k').start()
  await member.actor(kept, 'k').erase()
  const request = { address: 'kept/k', after: snapshot.seq }
  const api = member.api as Transport
  await notFound(api.changes(request)[Symbol.asyncIterator]().next())
  const views: unknown[] = []
  const stop = api.watch(
    { ...request, isCompact: true },
    { answered() {}, ended() {}, lost() {}, next: view => views.push(view) },
  )
  await until(() => views.length > 0 || undefined)
  stop()
  assert.deepEqual(views, [undefined])
})
