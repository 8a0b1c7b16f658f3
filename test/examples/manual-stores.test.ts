/** Runs the files of the guide to stores. The page's own test for Vitest runs with Node's `test`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine } from '#test/support/import-page.ts'

const { account, purchase } = await importPage<Record<'account' | 'purchase', PageMachine>>(
  'docs/guides/stores.md',
  code => code.replace(/from ['"]vitest['"]/, "from 'node:test'"),
)

test('a declined withdrawal is answered, published and logged once', async ({ mock }) => {
  const log = mock.method(console, 'log', () => {})
  await using runtime = await createTestRuntime({ actors: [account] })
  const ann = runtime.actor(account, 'ann')
  const withdraw = async (cents: number, id: string) =>
    (await ann.ask({ type: 'withdraw', cents }, { id })).snapshot.context.wasPaid
  for (const _ of [1, 2]) await ann.send({ type: 'deposit', cents: 100 }, { id: 'transfer-1' })
  await assert.rejects(ann.send({ type: 'deposit', cents: -1 }), { code: 'InvalidEvent' })
  assert.deepEqual([await withdraw(101, 'a'), await withdraw(30, 'b')], [false, true])
  await runtime.crash()
  assert.equal(await withdraw(101, 'a'), false, 'a repeat gets its own answer, not the latest')
  assert.equal((await ann.getSnapshot())?.context.balance, 70)
  assert.deepEqual(
    log.mock.calls.map(call => call.arguments),
    [['declined 101 cents']],
  )
  const group = await runtime.consumerGroup('warnings', account, { from: 'start' })
  const { event } = await new Promise<{ event: unknown }>(resolve => group.consume(resolve))
  assert.deepEqual(event, { type: 'declined', cents: 101 })
})

test('of two purchases that the balance covers only once, one is paid and one is declined', async ({
  mock,
}) => {
  mock.method(console, 'log', () => {})
  await using runtime = await createTestRuntime({ actors: [account, purchase] })
  await runtime.actor(account, 'ann').send({ type: 'deposit', cents: 100 })
  const purchases = ['p-1', 'p-2'].map(key => runtime.actor(purchase, key))
  await Promise.all(purchases.map(handle => handle.start({ customer: 'ann', cents: 70 })))
  const ends = await Promise.all(purchases.map(handle => handle.waitFor('done')))
  assert.deepEqual(ends.map(({ value }) => value).sort(), ['declined', 'paid'])
})
