/** Upgrades of machines, stores and workflows, and restarts under the key of an ended actor. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { createMachine, setup } from 'xstate'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { activity, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, deadLetters, engineFixture, gate } from '#test/support/engine-fixture.ts'
import { HOUR, machineV2, orderV2 as order, startOld } from '#test/support/versioned-orders.ts'

suite('upgrade', () => {
  test('a timer keeps its due time in a renamed state, new timers start, reset undoes it', async () => {
    await using rt = await engineFixture([order])
    const o = rt.actor(order, 'o')
    await startOld(rt, 'order/o', { euros: 9 })
    await rt.advance(20 * HOUR)
    const { snapshot } = await o.upgrade()
    assert.deepEqual([snapshot.version, snapshot.value, snapshot.context], ['2', 'approval', { cents: 900 }])
    assert.equal((await o.upgrade()).snapshot.seq, 2)
    assert.equal(await rt.count(order, { version: '2', where: { cents: 900 } }), 1)
    await rt.crash()
    await rt.advance(4 * HOUR)
    const ended = await o.getSnapshot()
    assert.deepEqual([ended?.value, ended?.context.isReminded], ['cancelled', true])
    const withoutOld = new Bindings([defineMachine({ machine: machineV2, version: '2' })])
    assert.deepEqual(
      verifyJournal(rt.engine.shard.journal, withoutOld, rt.engine.service.limits).differences,
      [],
    )
    assert.equal((await o.reset({ toSeq: 1, reason: 'back' })).snapshot.version, '1')
    assertReplays(rt)
  })

  test('a running charge continues in a renamed state', async () => {
    const paid = gate<string>()
    await using rt = new VirtualTimeRuntime({ actors: [order], activities: { charge: () => paid.opened } })
    const o = rt.actor(order, 'o')
    await startOld(rt, 'order/o', { euros: 9 })
    await o.send({ type: 'APPROVE' })
    assert.equal((await o.upgrade()).snapshot.value, 'paying')
    paid.open('paid')
    await o.waitFor('paid')
    assert.equal(rt.calls('charge').length, 1)
    assertReplays(rt)
  })

  test('a batch upgrades all that it can; a failing migrate leaves no entry and no dead letter', async () => {
    await using rt = await engineFixture([order])
    for (const euros of [1, -1]) await startOld(rt, `order/o${euros}`, { euros })
    await rt.actor(order, 'o1').fork('copy')
    const batch = await rt.batch('to-2', order, { version: '1' }, { upgrade: true })
    assert.deepEqual(await batch.output(), { matched: 3, applied: 2, skipped: 0, failed: 1 })
    const refund = rt.actor(order, 'o-1')
    await assert.rejects(refund.upgrade(), { code: 'StepFailed', message: /changed nothing: a refund/ })
    const kept = await refund.getSnapshot()
    assert.deepEqual([kept?.seq, kept?.version, deadLetters(rt)], [1, '1', []])
  })

  test('starts only new invocations, stops removed children, and refuses invalid states', async () => {
    const base = setup({
      types: { input: {} as string },
      actors: { mail: activity(async () => 1), audit: activity(async () => 2), watch: createMachine({}) },
    })
    const v1 = defineMachine({
      version: '1',
      machine: base.createMachine({
        id: 'm',
        initial: 'a',
        states: { a: { invoke: [{ src: 'mail' }, { id: 'watch', src: 'watch' }] } },
      }),
    })
    const v2 = defineMachine({
      version: '2',
      previous: [v1],
      machine: base.createMachine({
        id: 'm',
        initial: 'a',
        states: {
          a: { invoke: [{ src: 'audit', onDone: 'end' }, { src: 'mail' }] },
          choice: { always: 'end' },
          end: { type: 'final' },
        },
      }),
      migrate: ({ input }) => ({ value: input as 'a', context: {} }),
    })
    await using rt = await engineFixture([v2])
    for (const value of ['a', 'choice', 'end', 'unknown']) await startOld(rt, `m/${value}`, value)
    await rt.advance(0)
    await rt.actor(v2, 'a').upgrade()
    assert.equal(rt.engine.service.readSync('m/a/watch')?.snapshot.status, 'stopped')
    await rt.actor(v2, 'a').waitFor('end')
    assert.deepEqual([rt.calls('mail').length, rt.calls('audit').length], [4, 1])
    assert.equal((await rt.actor(v2, 'choice').upgrade()).snapshot.status, 'done')
    await assert.rejects(rt.actor(v2, 'end').upgrade(), /final state/)
    await assert.rejects(rt.actor(v2, 'unknown').upgrade(), /'unknown' does not exist/)
    assertReplays(rt)
  })

  test('a store gets the new context', async () => {
    const v1 = defineStore({
      type: 's',
      version: '1',
      store: { context: { n: 3 }, on: { ADD: context => context } },
    })
    const v2 = defineStore({
      type: 's',
      version: '2',
      previous: [v1],
      store: { context: { total: 0 }, on: { ADD: ({ total }) => ({ total: total + 1 }) } },
      migrate: old => ({ context: { total: old.context.n } }),
    })
    await using rt = await engineFixture([v2])
    await startOld(rt, 's/k')
    await rt.actor(v2, 'k').upgrade()
    assert.deepEqual((await rt.actor(v2, 'k').ask({ type: 'ADD' })).snapshot.context, { total: 4 })
    assertReplays(rt)
  })

  test('a workflow restarts once no activity runs, and keeps its unreceived events', async () => {
    const billed = gate()
    const common = { type: 'plan', types: { events: {} as { type: 'NOTE'; text: string } } }
    const v1 = defineWorkflow({
      ...common,
      version: '1',
      context: { months: 0 },
      actors: { bill: activity(() => billed.opened) },
      *run({ bill, sleep, context }, _name: string) {
        yield* bill()
        context.months++
        yield* sleep(HOUR)
      },
    })
    const v2 = defineWorkflow({
      ...common,
      version: '2',
      previous: [v1],
      migrate: old => ({ name: old.input, months: old.context.months }),
      *run({ receive, sleep }, input: { name: string; months: number }) {
        const note = yield* receive('NOTE', { timeoutMs: 0 })
        yield* sleep(2 * HOUR)
        return `${input.name} ${input.months} ${note?.text}`
      },
    })
    await using rt = await engineFixture([v2])
    const plan = rt.actor(v2, 'p')
    await startOld(rt, 'plan/p', 'ann')
    await assert.rejects(plan.upgrade({ timeoutMs: 0 }), {
      code: 'NotHandled',
      details: { running: ['bill'] },
    })
    const upgraded = plan.upgrade()
    await plan.send({ type: 'NOTE', text: 'kept' })
    billed.open()
    await upgraded
    await rt.crash()
    await rt.advance(HOUR)
    assert.equal((await plan.getSnapshot())?.status, 'active')
    await rt.advance(HOUR)
    assert.equal(await plan.output(), 'ann 1 kept')
    assertReplays(rt)
  })
})

suite('reopen', () => {
  test('a start after the end creates a new actor on the newest version, unless a duplicate', async () => {
    await using rt = await engineFixture([order])
    const o = rt.actor(order, 'o')
    await startOld(rt, 'order/o', { euros: 9 })
    await assert.rejects(o.start({ cents: 1 }), { code: 'AlreadyExists' })
    assert.equal((await o.start({ euros: 9 } as never)).created, false)
    await o.send({ type: 'CANCEL' })
    const { created, snapshot } = await o.start({ cents: 2 }, { id: 'second' })
    assert.deepEqual([created, snapshot.version, snapshot.seq], [true, '2', 3])
    await o.terminate('enough')
    assert.equal((await o.ask({ type: 'ADD' }, { start: { cents: 3 } })).snapshot.context.cents, 103)
    await o.send({ type: 'CANCEL' })
    assert.equal((await o.start({ cents: 2 }, { id: 'second' })).duplicate, true)
    assert.equal((await o.getSnapshot())?.status, 'done')
    assertReplays(rt)
  })

  test("with 'failed' a key is free after an error, but not after success", async () => {
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      reopen: 'failed',
      *run({ sleep }, fails: boolean) {
        yield* sleep(1)
        if (fails) throw new Error('no')
      },
    })
    await using rt = await engineFixture([job])
    const created: boolean[] = []
    for (const fails of [true, false, false]) {
      created.push((await rt.actor(job, 'j').start(fails)).created)
      await rt.advance(1)
    }
    assert.deepEqual(created, [true, true, false])
  })
})
