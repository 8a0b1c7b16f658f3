/** The senders and receivers of test/contracts/fates.test.ts. The event is `X`, or `NOPE` if it is to be unknown. */
import { type AnyEventObject, assign, raise, sendParent, sendTo, setup, spawnChild } from 'xstate'
import {
  type AnyDefinition,
  activity,
  asks,
  calls,
  defineMachine,
  defineStore,
  defineWorkflow,
  NonRetryableError,
  ref,
  sends,
  sleep,
} from '#runtime/index.ts'

export const SENDERS = 'send ask batch stream delayed sendTo sends asks calls itself child parent'.split(' ')

const UNAVAILABLE = ['done', 'terminated', 'failed', 'dismissed', 'quarantined', 'suspended']

/** The conditions in which each receiver gets its event. With `then:`, the state changes before its letter is retried. */
export const CONDITIONS = {
  machine: [
    ...['missing', 'unknown', 'otherState', 'guarded', 'empty', 'throwing', 'busy', 'retrying'],
    ...UNAVAILABLE,
    ...['then:ready', 'then:guarded', 'then:empty', 'then:done'],
  ],
  deferring: [
    'busy',
    'doubleClick',
    'busyUntilReady',
    'busyUntilGuarded',
    'busyUntilEmpty',
    'busyUntilIdle',
    'busyUntilDone',
  ],
  workflow: ['running', 'ending', ...UNAVAILABLE],
  store: ['unknown', 'throwing', 'terminated', 'quarantined'],
}

const bug = (): object => Object(undefined).missing.field
const fail = activity(async () => {
  throw new NonRetryableError('declined')
})

const reporter = setup({}).createMachine({
  context: ({ input }) => ({ event: input as AnyEventObject }),
  after: { 500: { actions: sendParent(({ context }) => context.event) } },
})
const timer = setup({}).createMachine({
  initial: 'waiting',
  states: { waiting: { after: { 1000: 'over' } }, over: { type: 'final' } },
})

const busyUntil = (onDone: string) => ({ invoke: { src: 'timer', onDone } }) as const
const states = {
  guarded: { on: { X: { guard: () => false, target: 'done' } } },
  empty: { on: { X: {} } },
  throwing: { on: { X: { actions: assign(bug) } } },
  busy: { invoke: { src: 'hang', onDone: 'ready' } },
  doubleClick: { invoke: { src: 'hang', onDone: 'ready' } },
  retrying: { invoke: { src: 'flaky', onDone: 'ready' } },
  failed: { invoke: { src: 'fail', onDone: 'ready' } },
  dismissed: { invoke: { src: 'fail', onDone: 'ready' } },
  suspended: { invoke: { src: 'succeed', onDone: { actions: assign(bug) } } },
  busyUntilReady: busyUntil('ready'),
  busyUntilGuarded: busyUntil('guarded'),
  busyUntilEmpty: busyUntil('empty'),
  busyUntilIdle: busyUntil('idle'),
  busyUntilDone: busyUntil('done'),
  ready: { on: { X: { actions: () => {} } } },
  done: { type: 'final' },
}

const machine = setup({
  actors: {
    hang: activity(() => new Promise(() => {})),
    flaky: activity(
      async () => {
        throw new Error('down')
      },
      { retry: { initialMs: '1h', maxMs: '1h' } },
    ),
    succeed: activity(async () => 1),
    fail,
    reporter,
    timer,
  },
}).createMachine({
  initial: 'idle',
  on: {
    itself: { actions: raise(({ event }) => event.event, { delay: 500 }) },
    child: {
      actions: spawnChild('reporter', {
        id: ({ event }: { event: AnyEventObject }) => `reporter-${event.click}`,
        input: ({ event }: { event: AnyEventObject }) => event.event,
      }),
    },
  },
  states: {
    idle: { on: Object.fromEntries(Object.keys(states).map(name => [name, name])) },
    ...(states as object),
  },
})

const parent = setup({ actors: { machine } }).createMachine({
  entry: spawnChild('machine', { id: 'child' }),
  context: {},
  on: {
    forward: { actions: sendTo('child', ({ event }) => event.event) },
    'xstate.error.actor.child': {},
  },
})

const RECEIVERS = Object.keys(CONDITIONS)

type Sending = { sender: string; receiver: string; event: AnyEventObject; times: number }

export const senderWorkflow = defineWorkflow({
  type: 'sender',
  actors: {
    ...Object.fromEntries(RECEIVERS.map(type => [`sends_${type}`, sends(type)])),
    ...Object.fromEntries(RECEIVERS.map(type => [`asks_${type}`, asks(type, 'one')])),
    calls_workflow: calls('workflow'),
  },
  *run(tools, { sender, receiver, event, times }: Sending) {
    try {
      for (let sent = 0; sent < times; sent++) {
        if (sender === 'sendTo') tools.sendTo(ref(receiver, tools.key), event)
        else yield* Object(tools)[`${sender}_${receiver}`]({ key: tools.key, event })
      }
      return 'answer'
    } catch (error) {
      return Object(error).code
    }
  },
})

export type Definitions = Record<string, AnyDefinition>

export function definitionsWith(unhandled: 'ignore' | 'record' | 'refuse' | undefined): Definitions {
  const options = { selectors: { one: () => 1 }, ...(unhandled && { unhandled }) }
  const workflow = defineWorkflow({
    type: 'workflow',
    actors: { fail },
    ...options,
    *run({ fail }, condition: string) {
      yield* sleep(1)
      if (condition === 'done') return
      if (condition === 'failed' || condition === 'dismissed') yield* fail()
      if (condition === 'suspended') bug()
      yield* sleep(condition === 'ending' ? '1s' : '1h')
    },
  })
  return {
    machine: defineMachine({ type: 'machine', machine, ...options }),
    deferring: defineMachine({ type: 'deferring', machine, defer: ['X'], ...options }),
    parent: defineMachine({ type: 'parent', machine: parent, ...options }),
    store: defineStore({ type: 'store', store: { context: {}, on: { X: bug } }, ...options }),
    workflow,
    senderWorkflow,
  }
}
