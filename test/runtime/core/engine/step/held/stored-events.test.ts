import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, assign, createMachine, raise } from 'xstate'
import { z } from 'zod'
import { type ActorDefinition, type AnyDefinition, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Deploys, flakyCharge, HOUR_MS } from '#test/support/edited-code.ts'

type Build = (SETTLED?: z.ZodType) => AnyDefinition

const eventsWith = (SETTLED?: z.ZodType) => SETTLED && ({ events: { SETTLED } } as object)

/** It is busy for 20 minutes, and keeps the fields of the event that it then gets. */
function machineWith(SETTLED?: z.ZodType, entry: object[] = []): AnyDefinition {
  const states = {
    charging: { entry, invoke: { src: 'charge', onDone: 'settling' } },
    settling: {
      on: { SETTLED: { target: 'settled', actions: assign(({ event }) => ({ got: event.cents })) } },
    },
    settled: {},
  }
  const machine: AnyStateMachine = createMachine({ id: 'order', initial: 'charging', states } as never, {
    actors: { charge: flakyCharge() },
  })
  return defineMachine({ machine, version: '1', defer: ['SETTLED'], ...eventsWith(SETTLED) })
}

const workflowWith: Build = SETTLED =>
  defineWorkflow({
    type: 'order',
    version: '1',
    context: { got: undefined as unknown },
    ...eventsWith(SETTLED),
    *run({ sleep, receive, context }) {
      yield* sleep('20m')
      context.got = Object(yield* receive('SETTLED')).cents
      yield* sleep('1d')
    },
  })

const WAYS: Record<string, readonly [Build, { delayMs?: number }]> = {
  deferred: [machineWith, {}],
  delayed: [machineWith, { delayMs: HOUR_MS / 2 }],
  'delayed and then deferred': [machineWith, { delayMs: 1 }],
  'in a mailbox': [workflowWith, {}],
}

const inEuros = z.object({ cents: z.int().transform(euros => euros * 100) })
const renamed = z.object({ amount: z.int() })

async function withStoredEvent(t: TestContext, definition: AnyDefinition, options: object) {
  const site = new Deploys(t)
  await site.deploy(definition)
  await site.send('k')
  await site.actor('k').send({ type: 'SETTLED', cents: 9 }, { id: site.id, ...options })
  await site.runtime.advance(10)
  return site
}

async function outcome(site: Deploys, key = 'k') {
  await site.runtime.advance(HOUR_MS)
  return site.suspension(`order/${key}`) || (await site.state(key)).context.got
}

for (const [way, [build, options]] of Object.entries(WAYS)) {
  test(`an event that is ${way} and lacks a renamed field suspends its actor, until the schema takes it`, async t => {
    const site = await withStoredEvent(t, build(inEuros), options)
    const problem = /'SETTLED' was stored before its schema was edited, and it lacks 'amount'/
    assert.match(site.waiting(build(renamed)).differences[0]!.what, problem)
    await site.deploy(build(renamed))
    assert.match(await outcome(site), problem)
    assert.match(site.waiting().differences[0]!.what, problem)
    await site.deploy(build(inEuros.extend({ amount: z.int().optional() })))
    // No schema has converted the event again.
    assert.equal(await outcome(site), 900)
    assert.deepEqual(site.differences(), [])
  })

  test(`the deploy pass lists an actor whose event is ${way} and no longer fits, until a rollback`, async t => {
    const site = await withStoredEvent(t, build(inEuros), options)
    const seqs = new Set<number>()
    for (let starts = 0; starts < 2; starts++) {
      await site.deploy(build(renamed))
      await site.runtime.advance('1m')
      assert.match((await site.problems()).join(), /^order\/k: .* lacks 'amount'/)
      seqs.add((await site.state('k')).seq)
    }
    assert.equal(seqs.size, 1, 'a restart has resumed the actor')
    await site.deploy(build(inEuros))
    assert.equal(await outcome(site), 900)
  })

  test(`a deploy is refused if an event that is ${way} no longer fits`, async () => {
    const before = build(inEuros)
    await using runtime = await createTestRuntime({ actors: [before], logger: { warn() {}, error() {} } })
    const order = runtime.actor(before as ActorDefinition<AnyStateMachine>, 'k')
    await order.start(undefined)
    await order.send({ type: 'SETTLED', cents: 9 }, options)
    await runtime.advance(10)
    await assert.rejects(runtime.deploy({ actors: [build(renamed)] }), /lacks 'amount'/)
  })

  test(`an event that is ${way} is not compared if no schema has parsed it`, async t => {
    const site = await withStoredEvent(t, build(), options)
    await site.deploy(build(renamed))
    await site.actor('k').send({ type: 'SETTLED', amount: 1 }, { id: site.id, delayMs: 2 * HOUR_MS })
    assert.deepEqual(site.waiting().differences, [])
    assert.equal(await outcome(site), 9)
  })
}

test('an event that a machine has raised is not compared, even after a parsed one of the same type', async t => {
  const own = raise({ type: 'SETTLED', cents: 'own' } as { type: string }, { delay: 5 })
  const site = await withStoredEvent(t, machineWith(z.object({ cents: z.int() }), [own]), {
    delayMs: 2 * HOUR_MS,
  })
  assert.equal(await outcome(site), 'own')
})

test("a fork's stored events are compared too", async t => {
  const site = await withStoredEvent(t, workflowWith(inEuros), {})
  await site.actor('k').fork('f', { id: site.id })
  await site.deploy(workflowWith(renamed))
  assert.match(await outcome(site, 'f'), /lacks 'amount'/)
})
