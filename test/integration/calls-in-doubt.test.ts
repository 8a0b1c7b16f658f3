/** Calls in doubt, `rerun` and `problems()` with a worker and the command line, embedded and in a cluster. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { type ActivityArguments, activity, connect, createWorker } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { callsInDoubt, cancelableOrder } from '#test/support/calls-in-doubt.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { memberLimits, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const order = cancelableOrder(
  activity(async () => 'not on a worker', { queue: 'gateway', attemptMs: TIMEOUT_MS }),
)

for (const isCluster of [false, true])
  test(`a worker's stopped calls are listed, restarted with, and closed${isCluster ? ', in a cluster' : ''}`, async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const cluster = isCluster ? { servers: (await serverFor(t)).url, shards: 3 } : undefined
    const logger = listeningLogger()
    const limits = { ...memberLimits, leaveMsMax: 100 }
    const options = {
      actors: [order],
      path,
      cluster,
      logger,
      limits,
      metrics: true,
      queues: 'elsewhere',
    } as const
    let runtime = await startRuntime(options)
    t.after(() => runtime.stop())
    const where = cluster ? { servers: cluster.servers } : { path }

    const { open, opened } = gate()
    const begun = new Set<string>()
    const charge = activity(async (call: ActivityArguments<string>) => {
      if (call.input !== 'reads') void call.idempotencyKey
      else void call.signal
      begun.add(call.input)
      await opened
      return `receipt of ${call.input}`
    })
    const settings = {
      queue: 'gateway',
      activities: { charge },
      leaseMs: TIMEOUT_MS,
      logger,
      limits: testLimits,
    }
    const worker = await createWorker({ ...where, ...settings })
    const keys = ['a', 'b', 'c', 'reads']
    for (const key of keys) await runtime.actor(order, key).start(key)
    await untilEqual(() => begun.size, keys.length)
    for (const key of keys) await runtime.actor(order, key).send({ type: 'CANCEL' })
    // Until the worker reports, the runtime cannot know that one of the calls has only read.
    assert.equal((await callsInDoubt(runtime)).length, keys.length)
    open()
    const results = async () => (await callsInDoubt(runtime)).map(({ inDoubt }) => inDoubt!.result)
    await untilEqual(results, ['receipt of a', 'receipt of b', 'receipt of c'])
    await worker.stop()

    await runtime.stop()
    runtime = await startRuntime(options)
    assert.match(await runtime.metrics(), /perdure_stuck_calls{type="order",kind="inDoubt"} 3/)
    const client = await connect({ ...where, actors: [order], limits: testLimits })
    const { id, count } = (await client.problems())[0]!
    assert.equal(count, 3)
    await assert.rejects(client.actor(order, 'a').reset({ toSeq: 1, reason: 'again' }), /rerun/)
    await client.close()

    assert.match((await perdure(path, 'problems')).stdout, /charge .*inDoubt: 'ignore'/)
    assert.match((await perdure(path, 'problems', 'retry', id)).stderr, /perdure problems close inDoubt-/)
    const { stdout } = await perdure(path, 'problems', 'show', id)
    const call =
      /order\/b +(\S+) .* succeeded +order\/b:\S+ +"b" +"receipt of b"/.exec(stdout)?.[1] ??
      assert.fail(stdout)
    const close = (...flags: string[]) => perdure(path, 'problems', 'close', id, 'refunded', ...flags)
    assert.match((await close('--actor', 'order/b', '--call', '0-0-0')).stderr, /no such call of order\/b/)
    assert.equal((await close('--actor', 'order/b', '--call', call)).stdout, '1 closed\n')
    assert.match((await close('--seen', /--seen (\S+)/.exec(stdout)![1]!)).stderr, /has changed since/)
    const [, token] = /has 2 calls now.*--seen ([\w-]+)/.exec((await close()).stderr)!
    assert.equal((await close('--seen', token!)).stdout, '2 closed\n')
    assert.deepEqual(await runtime.problems(), [])
  })

test('a worker that has learned of the stop still reports how its function ends', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const logger = listeningLogger()
  await using runtime = await startRuntime({ actors: [order], path, logger, queues: 'elsewhere' })
  const begun = new Set<string>()
  const charge = activity(async (call: ActivityArguments<string>) => {
    const key = call.input === 'pays' ? call.idempotencyKey : undefined
    begun.add(call.input)
    await new Promise(resolve => call.signal.addEventListener('abort', resolve))
    return key ?? call.signal.throwIfAborted()
  })
  // The worker learns of the stop when it renews its lease.
  await using _worker = await createWorker({
    path,
    queue: 'gateway',
    activities: { charge },
    leaseMs: 10_000,
    logger,
  })
  for (const key of ['pays', 'reads']) await runtime.actor(order, key).start(key)
  await untilEqual(() => begun.size, 2)
  for (const key of ['pays', 'reads']) await runtime.actor(order, key).send({ type: 'CANCEL' })
  const listed = async () =>
    (await callsInDoubt(runtime)).map(({ address, inDoubt }) => [address, inDoubt!.hasSucceeded])
  await untilEqual(listed, [['order/pays', true]])
})

for (const isCluster of [false, true])
  test(`a restore keeps the calls in doubt, but not that of an erased actor${isCluster ? ', from a cluster' : ''}`, async t => {
    const { path: top, remove } = temporaryDirectory()
    t.after(remove)
    const [path, backup, restored] = ['data', 'backup', 'restored'].map(name => join(top, name))
    const cluster = isCluster ? { servers: (await serverFor(t)).url, shards: 3 } : undefined
    let begun = 0
    const hanging = cancelableOrder(activity(({ idempotencyKey: _ }) => new Promise(() => begun++)))
    const options = {
      actors: [hanging],
      logger: listeningLogger(),
      limits: { ...memberLimits, leaveMsMax: 100 },
    }
    const keys = ['a', 'b', 'erased']
    await using runtime = await startRuntime({ ...options, path, cluster })
    for (const key of keys) await runtime.actor(hanging, key).start(`the card of ${key}`)
    await untilEqual(() => begun, keys.length)
    for (const key of keys) await runtime.actor(hanging, key).send({ type: 'CANCEL' })
    await runtime.actor(hanging, 'erased').erase()
    const listed = async (client: typeof runtime) =>
      (await callsInDoubt(client)).map(({ inDoubt }) => inDoubt!)
    const before = await listed(runtime)
    assert.deepEqual(
      before.map(({ input }) => input),
      ['the card of a', 'the card of b'],
    )

    await runtime.backup(backup!)
    const { code, stderr } = await perdure(undefined, 'restore', backup!, restored!)
    assert.equal(code, 0, stderr)
    await using copy = await startRuntime({ ...options, path: restored })
    assert.deepEqual(await listed(copy), before)
    const { id } = (await copy.problems())[0]!
    assert.equal((await perdure(restored, 'problems', 'close', id, 'refunded', '--all')).stdout, '2 closed\n')
  })
