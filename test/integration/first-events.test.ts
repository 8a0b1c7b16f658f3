/** Where a consumer group without `from` begins. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type Client, defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { apiOf } from '#test/support/source-fixture.ts'
import { untilTrue } from '#test/support/until.ts'

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { emitted: {} as { type: 'placed' } },
  *run({ emit, sleep }) {
    emit({ type: 'placed' })
    yield* sleep('1d')
  },
})

/** Creates a group, places an order, and returns the orders that the group has got by then. */
async function mailedOrders(
  runtime: Pick<Client, 'consumerGroup' | 'actor'>,
  name: string,
): Promise<string[]> {
  const mailed: string[] = []
  const group = await runtime.consumerGroup(name, order)
  const consumer = group.consume(({ key }) => void mailed.push(key), { concurrency: 1 })
  await runtime.actor(order, `after-${name}`).start()
  await untilTrue('the order is mailed', () => mailed.includes(`after-${name}`))
  await consumer.stop()
  return mailed
}

function starter(t: TestContext) {
  const directory = temporaryDirectory()
  const stops: (() => Promise<unknown>)[] = []
  t.after(() => Promise.all(stops.map(stop => stop())).finally(directory.remove))
  const at = (name: string) => join(directory.path, name)
  const start = async (name: string, options: Partial<RuntimeOptions> = {}) => {
    const runtime = await startRuntime({
      actors: [order],
      path: at(name),
      logger: { warn() {}, error() {} },
      ...options,
    })
    stops.push(() => runtime.stop())
    return runtime
  }
  return { at, start }
}

test('a group gets the first events of a new directory, also after a restart, but not those of a backup', async t => {
  const { at, start } = starter(t)
  const first = await start('data')
  await first.actor(order, 'early').start()
  await apiOf(first).backup({ to: at('copy') })
  await first.stop()
  assert.deepEqual(await mailedOrders(await start('data'), 'mailer'), ['early', 'after-mailer'])
  const copy = await start('copy')
  await copy.resume()
  assert.deepEqual(await mailedOrders(copy, 'mailer'), ['after-mailer'])
})

test('a group gets the first events of a new cluster', async t => {
  const { url: servers } = await serverFor(t)
  const member = await starter(t).start('member', { cluster: { servers, shards: 1 } })
  await member.actor(order, 'early').start()
  assert.deepEqual(await mailedOrders(member, 'mailer'), ['early', 'after-mailer'])
})

test('a group that is created after five minutes gets only later events', async () => {
  await using runtime = await createTestRuntime({ actors: [order] })
  await runtime.actor(order, 'early').start()
  await runtime.advance('4m')
  assert.deepEqual(await mailedOrders(runtime, 'a'), ['early', 'after-a'])
  await runtime.advance('2m')
  assert.deepEqual(await mailedOrders(runtime, 'b'), ['after-b'])
})
