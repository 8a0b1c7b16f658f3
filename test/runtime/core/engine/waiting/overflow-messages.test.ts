/** The messages, asks and calls of other actors for a workflow whose mailbox is full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, calls, createRuntime, defineWorkflow, ref, sends, sleep, step } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/terminal.ts'
import {
  assertNoFailedSteps,
  assertReplays,
  deadLetters,
  listeningLogger,
} from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { ended, until } from '#test/support/until.ts'
import { withWallets } from '#test/support/wallets.ts'

const range = (length: number) => Array.from({ length }, (_, n) => n)

/** It is busy for an hour, and then takes a hundred events a minute. */
const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  types: { events: {} as { type: 'JOB'; n: number; text?: string } },
  context: { taken: [] as number[] },
  selectors: { isOpen: () => true },
  create: () => undefined,
  *run({ receive, reply, context, key }) {
    yield* sleep('1h')
    if (key === 'fails') throw new Error('no')
    while (key !== 'ends') {
      const job = yield* receive('JOB')
      reply(job, job.n)
      if (context.taken.push(job.n) % 100 === 0) yield* sleep('1m')
    }
  },
})

/** Nine of its events fill a mailbox. */
const caller = defineWorkflow({
  type: 'caller',
  version: '1',
  actors: { call: calls(desk), ask: asks(desk, 'isOpen') },
  *run({ call, ask, allSettled, key }) {
    const job = (n: number) => ({ key, event: { type: 'JOB' as const, n, text: 'x'.repeat(100_000) } })
    const results = yield* allSettled([...range(12).map(n => call(job(n))), ask(job(12))])
    return results.map(result => (result.status === 'fulfilled' ? result.value : 'error'))
  },
})
const ERRORS = range(13).map(() => 'error')

test('messages arrive once and in order, through a crash and while the queue drains', async t => {
  const till = defineWorkflow({
    type: 'till',
    actors: { give: sends(desk) },
    *run({ give, sendTo }) {
      for (const n of range(1_400)) {
        if (n % 2 === 0) yield* give({ key: 'd', event: { type: 'JOB', n } })
        else sendTo(ref('desk', 'd'), { type: 'JOB', n })
        if (n === 1_299) yield* sleep('61m')
      }
    },
  })
  const { rt } = withWallets(t, [desk, till])
  await rt.actor(till, 't').start()
  await rt.advance('1m')
  assert.equal(rt.engine.shard.host.waitingCommands.room.count, 300)
  await rt.crash()
  await rt.advance('2h')
  assert.deepEqual((await rt.actor(desk, 'd').getSnapshot())?.context.taken, range(1_400))
  assertNoFailedSteps(rt)
})

for (const key of ['answers', 'ends', 'fails', 'is terminated', 'is erased'])
  test(`queued calls and asks get their results when the workflow ${key}`, async t => {
    const { rt, outputOf } = withWallets(t, [desk, caller])
    await rt.actor(caller, key).start()
    await rt.advance('10m')
    await rt.crash()
    assert.equal(rt.engine.shard.host.waitingCommands.room.count, 4)
    if (key === 'is terminated') await rt.actor(desk, key).terminate('no')
    if (key === 'is erased') await Promise.all([rt.actor(desk, key).erase(), rt.advance('1m')])
    await rt.advance('51m')
    assert.deepEqual(await outputOf(caller, key), key === 'answers' ? [...range(12), true] : ERRORS)
    assert.deepEqual(deadLetters(rt), [])
    assertReplays(rt)
  })

test('those beyond the limit of all queues get an error', async t => {
  const { rt, outputOf } = withWallets(t, [desk, caller], { deployCommandsMax: 4 })
  await rt.actor(caller, 'c').start()
  await rt.advance('2h')
  assert.deepEqual(await outputOf(caller, 'c'), [...range(11), 'error', 'error'])
  assertNoFailedSteps(rt)
})

test('so do those whose workflow is erased without a runtime', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const options = { actors: [desk, caller], path, logger: listeningLogger() }
  {
    await using runtime = await createRuntime({ ...options, metrics: true })
    await runtime.actor(caller, 'c').start()
    await until(async () => /^perdure_queued_events 4$/m.test(await runtime.metrics()) || undefined)
  }
  const { code, stderr } = await perdure(path, 'erase', 'desk/c')
  assert.equal(code, 0, stderr)
  await using runtime = await createRuntime(options)
  assert.deepEqual(await ended(runtime.actor(caller, 'c').output()), ERRORS)
})

test("a mailbox that is filled to its last byte fails none of the workflow's steps", async t => {
  const order = defineWorkflow({
    type: 'order',
    types: { events: {} as { type: 'NOTE'; text: string } },
    context: { label: '' },
    *run({ context }) {
      yield* sleep('1h')
      context.label = yield* step('ship', async () => 'x'.repeat(3_000))
      return yield* step('mail', async () => 'shipped')
    },
  })
  const { rt, outputOf } = withWallets(t, [order])
  const actor = rt.actor(order, 'o')
  await actor.start()
  for (const length of [400_000, 40_000, 4_000, 400, 40, 0])
    await assert.rejects(async () => {
      for (const _ of range(20)) await actor.send({ type: 'NOTE', text: 'x'.repeat(length) })
    }, /its state/)
  await rt.advance('2h')
  assert.equal(await outputOf(order, 'o'), 'shipped')
})
