/** Which outputs of other actors a stopped saga takes for a success. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import {
  activity,
  defineMachine,
  defineWorkflow,
  type Step,
  saga,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const CASES = {
  machine: ['own refund'],
  workflow: ['own refund'],
  child: ['own refund'],
  'too late to cancel': ['refund'],
}

for (const [name, expected] of Object.entries(CASES))
  test(`a canceled saga has one refund for its purchase: ${name}`, async t => {
    const done: string[] = []
    const act = (what: string) => step(what, () => void done.push(what))
    const purchase = defineMachine({
      version: '1',
      cancelEvent: { type: 'CANCEL' },
      machine: setup({ actors: { refund: activity(() => void done.push('own refund')) } }).createMachine({
        id: 'purchase',
        initial: 'paid',
        states: {
          paid: { on: { CANCEL: 'refunding' } },
          refunding: { invoke: { src: 'refund', onDone: 'closed' } },
          closed: { type: 'final' },
        },
      }),
    })
    const booking = defineWorkflow({
      type: 'booking',
      version: '1',
      types: { events: {} as { type: 'CANCEL' } },
      cancelEvent: { type: 'CANCEL' },
      *run({ receive }) {
        yield* receive('CANCEL')
        yield* act('own refund')
      },
    })
    const ticket = defineWorkflow({
      type: 'ticket',
      version: '1',
      *run({ sleep }) {
        try {
          yield* sleep('1s')
        } finally {
          yield* sleep('10m')
        }
      },
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { buy: starts(purchase), book: starts(booking), issue: starts(ticket), child: booking },
      *run({ buy, book, issue, child, key }) {
        yield* saga(function* (): Step<void> {
          if (name === 'machine') yield* buy({ key, input: undefined })
          else if (name === 'workflow') yield* book({ key, input: undefined })
          else if (name === 'child') yield* child(undefined)
          else yield* issue({ key, input: undefined })
          yield* undo(() => act('refund'))
        })
      },
    })
    const runtime = new VirtualTimeRuntime({
      actors: [order, purchase, booking, ticket],
      logger: { warn() {}, error() {} },
    })
    t.after(() => runtime.stop())
    const run = runtime.actor(order, 'o')
    await run.start()
    await runtime.advance('1m')
    await run.cancel('the customer asked')
    await runtime.advance('1h')
    assert.deepEqual([(await run.getSnapshot())?.status, done], ['stopped', expected])
  })
