/** What the log and the history say about failed attempts, and about actors that end in an error. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { type AnyDefinition, activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture, entriesAt } from '#test/support/engine-fixture.ts'

const ENDED = 'an actor ended with an error'
const FAILED = 'an activity failed'

interface Line {
  readonly message: string
  readonly actor: string
  readonly retry?: boolean
  readonly error: { readonly name: string; readonly code?: string; readonly stack?: string }
}

async function logged(t: TestContext, actor: AnyDefinition) {
  const all: Line[] = []
  const note = (fields: object, message: string) => void all.push({ ...fields, message } as Line)
  const rt = await engineFixture([actor], {}, { warn: note, error: note })
  t.after(() => rt.stop())
  return { rt, lines: (message: string) => all.filter(line => line.message === message) }
}

/** It throws a plain `Error`, since a `TypeError` is a bug, which does not end a run. */
function idOfCustomer(customer: unknown): string {
  if (!customer) throw new Error('no customer')
  return (customer as { id: string }).id
}

async function declineCard(): Promise<unknown> {
  throw new RangeError('declined')
}

test('a workflow that throws is logged once, with a stack that its history keeps and verify ignores', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { load: activity(async () => null) },
    *run({ load }) {
      return idOfCustomer(yield* load())
    },
  })
  const { rt, lines } = await logged(t, order)
  await rt.actor(order, 'o').start()
  await assert.rejects(rt.actor(order, 'o').output(), { code: 'StepFailed' })
  const last = entriesAt(rt, 'order/o').at(-1)!
  assert.equal(last.outcome, 'applied')
  assert.match(last.error!.stack!, /^Error: .*\n +at idOfCustomer/)

  await rt.crash()
  await rt.actor(order, 'o').getSnapshot({ atSeq: last.seq })
  await rt.actor(order, 'o').send({ type: 'LATE' } as never)
  assertReplays(rt)
  assert.deepEqual(
    lines(ENDED).map(({ actor, error }) => [actor, error.stack]),
    [['order/o', last.error!.stack]],
  )
  assert.doesNotMatch(JSON.stringify(await rt.actor(order, 'o').getSnapshot()), /idOfCustomer/)
})

test('a workflow that throws in the start that its first event causes is logged', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ sleep }) {
      idOfCustomer(undefined)
      yield* sleep(1)
    },
  })
  const { rt, lines } = await logged(t, order)
  await rt.actor(order, 'o').send({ type: 'GO' } as never, { start: {} as never })
  await rt.advance(0)
  assert.equal(lines(ENDED).length, 1)
  assert.match(lines(ENDED)[0]!.error.stack!, /idOfCustomer/)
})

test('a child and its parent that end in the error of an activity are both logged', async t => {
  const payment = setup({
    actors: { charge: activity(declineCard, { retry: { attempts: 1 } }) },
  }).createMachine({
    invoke: { src: 'charge' },
  })
  const machine = setup({ actors: { payment } }).createMachine({
    id: 'order',
    invoke: { id: 'payment', src: 'payment' },
  })
  const order = defineMachine({ version: '1', machine })
  const { rt, lines } = await logged(t, order)
  await rt.actor(order, 'o').start(undefined)
  await assert.rejects(rt.actor(order, 'o').output(), { code: 'StepFailed' })
  await rt.advance(0)
  assert.deepEqual(
    lines(ENDED).map(({ actor, error }) => [actor, error.name]),
    [
      ['order/o/payment', 'RangeError'],
      ['order/o', 'RangeError'],
    ],
  )
  assert.match(lines(ENDED)[0]!.error.stack!, /declineCard/)
  assert.match(entriesAt(rt, 'order/o/payment').at(-1)!.error!.stack!, /declineCard/)
  assertReplays(rt)
})

/** A workflow that catches the error of its only activity. */
function catching(charge: ReturnType<typeof activity<unknown, unknown>>) {
  return defineWorkflow({
    type: 'order',
    version: '1',
    actors: { charge },
    *run({ charge }) {
      try {
        return yield* charge()
      } catch {
        return 'caught'
      }
    },
  })
}

for (const [what, charge, retries] of [
  ['the last attempt', activity(declineCard, { retry: { attempts: 3 } }), [true, true, false]],
  ['`once`', activity(declineCard, { once: true }), [false]],
  [
    'the overall deadline',
    activity(declineCard, { retry: { attempts: 9, initialMs: 10_000 }, attemptMs: 100, overallMs: 100 }),
    [false],
  ],
  [
    'the last time-out',
    activity(() => new Promise<unknown>(() => {}), { retry: { attempts: 2 }, attemptMs: 100 }),
    [true, false],
  ],
] as const)
  test(`no retry is announced after ${what}`, async t => {
    const order = catching(charge)
    const { rt, lines } = await logged(t, order)
    await rt.actor(order, 'o').start()
    await rt.advance(60_000)
    assert.equal(await rt.actor(order, 'o').output(), 'caught')
    assert.deepEqual(
      lines(FAILED).map(line => line.retry),
      retries,
    )
    const recorded = entriesAt(rt, 'order/o').flatMap(({ command }) =>
      command.kind === 'result' && command.outcome.status === 'error' ? [command.outcome.retry] : [],
    )
    assert.deepEqual(recorded, retries)
    assertReplays(rt)
  })
