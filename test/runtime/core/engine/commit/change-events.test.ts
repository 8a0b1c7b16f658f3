/** The option `emitChanges`: which steps publish `$changed`, who gets that event, and its type. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, emit, setup } from 'xstate'
import { defineAgent } from '#machines/agent/index.ts'
import {
  type ChangedEvent,
  defineMachine,
  defineStore,
  defineWorkflow,
  NonRetryableError,
  type Runtime,
  step,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { getJson } from '#test/support/retry-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

const machine = setup({
  types: { emitted: {} as { type: 'paid'; cents: number } },
  actors: { child: setup({}).createMachine({}) },
}).createMachine({
  context: { seats: 1 },
  invoke: { id: 'child', src: 'child' },
  initial: 'open',
  states: {
    open: { on: { PAY: { target: 'paid', actions: emit({ type: 'paid', cents: 900 }) } } },
    paid: {},
  },
  on: { ADD: { actions: assign({ seats: 2 }) } },
})
const silent = defineMachine({ type: 'plan', version: '1', machine })
const plan = defineMachine({ type: 'plan', version: '1', machine, emitChanges: true })

/** Returns the stored events of an actor, each as the number of its entry and its type. */
async function publishedBy(runtime: Runtime, address: string, query = ''): Promise<string[]> {
  const response = await runtime.fetch(new Request(`http://localhost/actors/${address}/published${query}`))
  const { events } = (await response.json()) as { events: { seq: number; event: { type: string } }[] }
  return events.map(({ seq, event }) => `${seq} ${event.type}`)
}

test('each change of a root publishes `$changed`, by the setting of the newest version', async t => {
  const newest = defineMachine({
    type: 'plan',
    version: '2',
    machine,
    previous: [silent],
    migrate: ({ value, context }) => ({ value, context }),
    emitChanges: true,
  })
  const fixture = await BackupFixture.open(t, [newest])
  await (await fixture.start('data', { actors: [silent] })).actor(silent, 'a').start()
  await fixture.stopAll()

  const runtime = await fixture.start('data')
  const actor = runtime.actor(newest, 'a')
  // Neither the second ADD nor the unknown event changes anything.
  for (const type of ['ADD', 'ADD', 'UNKNOWN', 'PAY']) await actor.send({ type })
  await actor.upgrade()
  await actor.terminate('a test')
  await actor.reset({ toSeq: 6, reason: 'a test', rerun: true })
  await runtime.actor(newest, 'b').start()
  assert.deepEqual(await publishedBy(runtime, 'plan/a'), [
    '2 $changed',
    '5 paid',
    '5 $changed',
    '6 $changed',
    '7 $changed',
    '8 $changed',
  ])
  assert.deepEqual(await publishedBy(runtime, 'plan/b'), ['1 $changed'])
  assert.deepEqual(await publishedBy(runtime, 'plan/b', '?child=child'), [])
  await fixture.stopAll()
  assert.ok(fixture.verify('data') > 0)
})

test('a group gets `$changed` only by name, `events()` always, and nobody for an erasure', async t => {
  const fixture = await BackupFixture.open(t, [plan])
  const runtime = await fixture.start('data')
  const [changes, cents]: [ChangedEvent[], number[]] = [[], []]
  const table = await runtime.consumerGroup('table', plan, { events: ['$changed'] })
  table.consume(({ event }) => changes.push(event))
  ;(await runtime.consumerGroup('books', plan)).consume(({ event }) => cents.push(event.cents))
  const actor = runtime.actor(plan, 'a')
  await actor.start()
  await actor.send({ type: 'PAY' })
  await untilEqual(() => [changes.length, cents], [2, [900]])
  for await (const { event } of actor.events({ after: '0' })) {
    assert.ok(event.type === '$changed')
    break
  }
  const { stdout } = await perdure(fixture.path('data'), 'export', 'plan/a', '--format', 'audit')
  assert.match(stdout, /\$changed/)

  const heard: string[] = []
  actor.on('$changed', ({ type }) => heard.push(type))
  await actor.erase()
  assert.deepEqual(heard, [])
})

test('`$changed` does not stand in the way of a retry', async t => {
  let isDown = true
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    emitChanges: true,
    types: { emitted: {} as { type: 'gaveUp' } },
    *run({ emit }) {
      try {
        return yield* step('work', () => {
          if (isDown) throw new NonRetryableError('down')
          return 'ok'
        })
      } catch (error) {
        emit({ type: 'gaveUp' })
        throw error
      }
    },
  })
  const runtime = await (await BackupFixture.open(t, [job])).start('data')
  const actor = runtime.actor(job, 'a')
  await actor.start()
  await assert.rejects(actor.output())
  isDown = false
  // The failed step has published both events. An operator is asked to consider only the job's own event.
  assert.deepEqual(await publishedBy(runtime, 'job/a'), ['1 $changed', '2 gaveUp', '2 $changed'])
  assert.deepEqual((await getJson(runtime, '/actors/job/a/retry-preview')).published, ['gaveUp'])
  await actor.retry()
  assert.equal(await actor.output(), 'ok')
})

test('a workflow with a large state publishes `$changed` for each change', async t => {
  const archive = defineWorkflow({
    type: 'archive',
    version: '1',
    emitChanges: true,
    types: { events: {} as { type: 'ADD' } },
    context: { count: 0 },
    *run({ receive, context }) {
      yield* step('load', () => 'a page '.repeat(20_000))
      for (;;) {
        context.count++
        yield* receive('ADD')
      }
    },
  })
  const runtime = await (await BackupFixture.open(t, [archive])).start('data')
  const actor = runtime.actor(archive, 'a')
  await actor.start()
  await actor.waitFor(({ context }) => context.count === 1)
  for (let count = 0; count < 3; count++) await actor.send({ type: 'ADD' })
  assert.deepEqual(
    await publishedBy(runtime, 'archive/a'),
    [1, 2, 3, 4, 5].map(seq => `${seq} $changed`),
  )
})

test('every kind of definition takes the option, and only then has the event in its type', async t => {
  const store = { context: { n: 0 }, on: { ADD: ({ n }: { n: number }) => ({ n: n + 1 }) } }
  const counter = defineStore({ type: 'counter', version: '1', store, emitChanges: true })
  const job = defineWorkflow({ type: 'job', version: '1', emitChanges: true, *run() {} })
  const helper = defineAgent({ type: 'helper', version: '1', model: 'openai/gpt-5', emitChanges: true })
  const runtime = await (await BackupFixture.open(t, [counter, job, helper, silent])).start('data')
  const events = ['$changed'] as const
  await runtime.consumerGroup('counters', counter, { events })
  await runtime.consumerGroup('jobs', job, { events })
  await runtime.consumerGroup('helpers', helper, { events })
  // @ts-expect-error: without the option, the actor does not publish this event.
  await runtime.consumerGroup('plans', silent, { events })
  await runtime.actor(counter, 'a').start()
  await runtime.actor(job, 'a').start()
  await runtime.actor(helper, 'a').start(undefined)
  for (const type of ['counter', 'job', 'helper'])
    assert.deepEqual(await publishedBy(runtime, `${type}/a`), ['1 $changed'])
  assert.throws(
    () => defineMachine({ type: 'plan', machine, emitChanges: 'yes' as never }),
    /emitChanges.*expected true or false/,
  )
})
