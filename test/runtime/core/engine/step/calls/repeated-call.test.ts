import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { assign, setup } from 'xstate'
import type { AnyDefinition } from '#machines/index.ts'
import {
  activity,
  createRuntime,
  createWorker,
  defineMachine,
  defineWorkflow,
  each,
  sleep,
  step,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, listeningLogger } from '#test/support/engine-fixture.ts'

class Charge {
  id = 'ch_1'
}

const named = { type: 'order', version: '1' } as const
type Pay = () => Charge

async function started(t: TestContext, define: (pay: Pay) => AnyDefinition) {
  const gateway = { pay: () => new Charge() }
  const order = define(() => gateway.pay())
  const rt = new VirtualTimeRuntime({ actors: [order], logger: listeningLogger() })
  t.after(() => rt.stop())
  const actor = rt.actor(order, 'o-1')
  await actor.start(undefined)
  await rt.advance('2h')
  const record = () => rt.engine.shard.host.read('order/o-1')!.record
  return { rt, actor, gateway, record }
}

function machineWith(pay: Pay, idOf: (charge: Charge) => unknown): AnyDefinition {
  const machine = setup({ actors: { charge: activity(pay) } }).createMachine({
    context: { id: undefined as unknown },
    initial: 'paying',
    output: ({ context }) => (context.id as Charge).id ?? context.id,
    states: {
      paying: {
        invoke: {
          src: 'charge',
          onDone: { target: 'paid', actions: [() => {}, assign({ id: ({ event }) => idOf(event.output) })] },
        },
        after: { 3600000: 'late' },
      },
      late: {},
      paid: { type: 'final' },
    },
  })
  return defineMachine({ ...named, machine })
}

function caught(charge: Charge): string {
  try {
    return charge.id
  } catch {
    return 'none'
  }
}

const USES: Record<string, (pay: Pay) => AnyDefinition> = {
  'read before a deadline': pay =>
    defineWorkflow({
      ...named,
      *run({ race }) {
        const ended = yield* race({
          paid: step('charge', pay, { input: 'x'.repeat(5_000) }),
          late: sleep('1h'),
        })
        return ended.first === 'paid' ? caught(ended.value) : 'late'
      },
    }),
  'stored after later steps': pay =>
    defineWorkflow({
      ...named,
      context: { charge: {} },
      *run({ context }) {
        const charge = yield* step('charge', pay)
        yield* sleep('1m')
        context.charge = charge
        return 'ch_1'
      },
    }),
  'read by the function of a later step': pay =>
    defineWorkflow({
      ...named,
      *run() {
        const charge = yield* step('charge', pay)
        return yield* step('mail', () => charge.id)
      },
    }),
  'of an item under a limit': pay =>
    defineWorkflow({
      ...named,
      actors: { charge: each(activity(pay, { concurrency: 1 })) },
      *run({ charge }) {
        const [first] = yield* charge([900])
        return first?.status === 'fulfilled' && first.value.id
      },
    }),
  'read by a machine': pay => machineWith(pay, caught),
  'stored by a machine': pay => machineWith(pay, charge => charge),
}

for (const [use, define] of Object.entries(USES))
  test(`an unstorable result ${use} suspends its actor, until a retry gets a better one under the same key`, async t => {
    const { rt, actor, gateway, record } = await started(t, define)
    await rt.crash()
    await rt.advance(0)
    assert.equal(rt.calls('charge').length, 1)
    for (const pay of [gateway.pay, () => assert.fail('the gateway is down'), () => ({ id: 'ch_1' })]) {
      assert.match(record().quarantine?.reason ?? '', /the result of 'charge', which succeeded/)
      gateway.pay = pay
      await actor.retry()
      await rt.advance(0)
    }
    assert.equal(record().status, 'done')
    assert.equal(await actor.output(), 'ch_1')
    const [first, ...repeated] = rt.calls('charge')
    assert.deepEqual(repeated, [first, first, first])
    assertReplays(rt)
  })

test('code that ignores an unstorable result goes on', async t => {
  const inWorkflow = (pay: Pay) =>
    defineWorkflow({
      ...named,
      *run({ allSettled }) {
        yield* allSettled([
          step('charge', pay),
          step('fetch', () => new Response()),
          step('read', () => 'x'.repeat(600_000)),
        ])
        yield* step('charge', pay)
      },
    })
  for (const define of [inWorkflow, (pay: Pay) => machineWith(pay, () => 'ignored')])
    assert.equal((await started(t, define)).record().status, 'done')
})

test('a retry does not repeat a call that runs at most once', async t => {
  const { rt, actor } = await started(t, pay =>
    defineWorkflow({
      ...named,
      *run() {
        return yield* step('charge', pay, { once: true })
      },
    }),
  )
  await assert.rejects(actor.retry(), /It runs at most once/)
  await rt.advance(0)
  assert.equal(rt.calls('charge').length, 1)
})

test('the advice says that a call with a large input is not repeated once its actor has gone on', async t => {
  const { rt, actor } = await started(t, pay =>
    defineWorkflow({
      ...named,
      *run() {
        const charge = yield* step('charge', pay, { input: 'x'.repeat(5_000) })
        yield* sleep('1m')
        return charge.id
      },
    }),
  )
  await assert.rejects(actor.retry(), /input was too large to keep/)
  await rt.advance(0)
  assert.equal(rt.calls('charge').length, 1)
})

test('a worker reports an unstorable result as a success, and repeats its call', async t => {
  const charge = activity((): Charge => assert.fail('only a worker runs it'), { queue: 'payments' })
  const order = defineWorkflow({
    ...named,
    actors: { charge },
    *run({ charge }) {
      return (yield* charge(900)).id
    },
  })
  const logger = listeningLogger()
  let onActorError = (): void => {}
  const suspended = new Promise<void>(resolve => {
    onActorError = resolve
  })
  const path = mkdtempSync(join(tmpdir(), 'perdure-'))
  const rt = await createRuntime({ actors: [order], path, logger, onActorError, queues: 'elsewhere' })
  const keys: string[] = []
  const pay = activity(({ idempotencyKey }) =>
    keys.push(idempotencyKey) === 1 ? new Charge() : { id: 'ch_1' },
  )
  const worker = await createWorker({ path, logger, queue: 'payments', activities: { charge: pay } })
  t.after(async () => {
    await worker.stop()
    await rt.stop()
    rmSync(path, { recursive: true })
  })
  const actor = rt.actor(order, 'o-1')
  await actor.start(undefined, { id: 'webhook' })
  await suspended
  await actor.retry()
  assert.equal(await actor.output(), 'ch_1')
  assert.deepEqual(keys, [keys[0], keys[0]])
})
