/**
 * A new version from its trial run to the removal of the old version, with reset and fork: through the client API, the
 * command line and HTTP.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type AnyDefinition, type Client, connect, defineMachine, type Runtime } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { startRuntime } from '#test/support/members.ts'
import { recordedUpgrades } from '#test/support/renewals.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { machineV2, orderV2 as order, orderV1 } from '#test/support/versioned-orders.ts'
import { perdure } from './cli/in-process.ts'

const module = fileURLToPath(new URL('../support/versioned-orders.ts', import.meta.url))
const limits = { ...memberLimits, leaveMsMax: 100, pageRowsMax: 4 }

for (const mode of ['embedded', 'cluster'])
  test(`upgrade, reset, fork and reopen: ${mode}`, async t => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-versions-'))
    const server = mode === 'cluster' ? await startNatsServer() : undefined
    let runtime: Runtime | undefined
    t.after(async () => {
      await runtime?.stop()
      await server?.stop()
      rmSync(path, { recursive: true, maxRetries: 20 })
    })
    const deploy = async (definition: AnyDefinition): Promise<Runtime> => {
      await runtime?.stop()
      const cluster = server && { cluster: { servers: server.url, shards: 3 } }
      runtime = await startRuntime({ actors: [definition], path, limits, ...cluster })
      return runtime
    }
    const first = await deploy(orderV1)
    for (const euros of [-1, 1, 2, 3, 4]) await first.actor(orderV1, `o${euros}`).start({ euros })
    await using client = await connect({
      actors: [order],
      limits,
      ...(server ? { servers: server.url } : { path }),
    })
    await assert.rejects(client.actor(order, 'o1').upgrade(), /does not have order@2/)
    if (server === undefined) {
      const { code, stdout } = await perdure(path, 'verify', path, '--actors', module)
      assert.equal(code, 1)
      assert.match(stdout, /order\/o-1: .*a refund\nmigrate of order from 1 to 2: 4 ready, 0 busy, 1 failed/)
    }
    const second = await deploy(order)
    await byProgram(client)
    await byHttp(t, second)
    for (const [args, printed] of [
      ['upgrade order/o3', /has the newest version/],
      ['fork order/o3 c3 --at 1', /order\/c3 is a fork of order\/o3/],
      ['reset order/o3 1 undo --id undo-3', /is reset to entry 1/],
      ['reset order/o3 1 undo --id undo-3', /^undo-3 is a duplicate .* not applied again/],
      ['batch upgrade order --version 1', /6 matched, 5 applied, 1 failed; the last: .*a refund/],
    ] as const) {
      const { stdout, stderr } = await perdure(
        server ? undefined : path,
        ...args.split(' '),
        ...(server ? ['--nats', server.url] : []),
      )
      assert.match(stdout, printed, stderr)
    }
    const keys: string[] = []
    for await (const { key } of client.list(order, { orderBy: '-cents' })) keys.push(key)
    assert.deepEqual(keys, ['o4', 'c3', 'o3', 'c2', 'o2', 'c1', 'o1'])
    await client.actor(order, 'o-1').terminate('cannot be migrated')

    const alone = defineMachine({ machine: machineV2, version: '2', reopen: 'ended' })
    const third = await deploy(alone)
    await third.actor(alone, 'o4').ask({ type: 'APPROVE' }, { until: 'paid' })
    assert.equal(
      (await third.actor(alone, 'o4').reset({ toSeq: 2, reason: 'again', rerun: true })).snapshot.value,
      'approval',
    )
    assert.equal((await third.actor(alone, 'o-1').start({ cents: 5 })).created, true)
    await third.actor(alone, 'o-1').send({ type: 'ADD' })
    assert.equal((await third.actor(alone, 'o-1').getSnapshot({ atSeq: 3 }))?.context.cents, 5)
  })

async function byProgram(client: Client): Promise<void> {
  const o = client.actor(order, 'o1')
  assert.deepEqual((await o.upgrade()).snapshot.context, { cents: 100 })
  await o.ask({ type: 'APPROVE' }, { until: 'paid' })
  await assert.rejects(o.reset({ toSeq: 3, reason: 'no' }), { code: 'NotHandled', message: /rerun/ })
  assert.equal((await o.fork('c1', { atSeq: 1, rerun: true })).snapshot.version, '1')
  assert.equal((await o.reset({ toSeq: 2, reason: 'yes', rerun: true })).snapshot.value, 'approval')
  assert.deepEqual(await o.pending(), [])
}

async function byHttp(t: TestContext, runtime: Runtime): Promise<void> {
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  for (const [path, body, status] of [
    ['order/o2/upgrade', undefined, 200],
    ['order/o-1/upgrade', undefined, 422],
    ['order/o2/fork', { key: 'c2' }, 201],
    ['order/o2/fork', { key: 'c2' }, 409],
    ['order/o2/reset', { toSeq: '1', reason: 'undo' }, 400],
    ['order/o2/reset', { toSeq: 1, reason: 'undo' }, 200],
    [
      'perdure:batch/typo/start',
      { input: { query: { type: 'order', cents: 1 }, order: { terminate: 'x' } } },
      400,
    ],
  ] as const) {
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await fetch(`http://127.0.0.1:${port}/actors/${path}`, request)
    assert.equal(response.status, status, `${path}: ${await response.text()}`)
  }
}

test('verify counts the timers that an upgrade would keep, and the upgrade and its batch name them', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-versions-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const { old, next } = recordedUpgrades().at(-1)!
  const logger = { warn() {}, error() {} }
  const first = await startRuntime({ actors: [old], path, logger })
  for (const key of ['a', 'b', 'c']) await first.actor(old, key).start(undefined)
  await first.stop()
  const renewals = fileURLToPath(new URL('../support/renewal-upgrade.ts', import.meta.url))
  const kept = "the timer 'due' of the state 'active' keeps its time.*stays due at 2.*would set it to 2"
  for (const flags of [[], ['--waiting']]) {
    const { code, stdout } = await perdure(path, 'verify', path, '--actors', renewals, ...flags)
    assert.equal(code, 0)
    assert.match(
      stdout,
      new RegExp(`3 ready, 0 busy, 0 failed\n  in 3 of them, such as unchanged/a: ${kept}`),
    )
  }
  await using _ = await startRuntime({ actors: [next], path, logger })
  const warningsOf = async (...words: string[]) => (await perdure(path, ...words, '--path', path)).stderr
  assert.match(await warningsOf('upgrade', 'unchanged/a'), new RegExp(`warning: ${kept}`))
  assert.match(
    await warningsOf('batch', 'upgrade', 'unchanged', '--version', '1'),
    new RegExp(`warning: in 2 of them, such as unchanged/b: ${kept}`),
  )
})
