/**
 * Seeded stories of plain machines without options, and how each ends in XState itself, where a call returns before
 * the next request. A request may be followed by a second click at once, or by an impatient one during trouble.
 */
import { setImmediate } from 'node:timers/promises'
import {
  type AnyActorLogic,
  type AnyStateMachine,
  assign,
  createActor,
  forwardTo,
  fromPromise,
  setup,
} from 'xstate'
import type { Random } from '#test/simulation/random.ts'

export type StoryEvent = {
  readonly type: string
  /** Unique within the story. */
  readonly n: number
  readonly role: 'meant' | 'click' | 'impatient'
}

export interface Story {
  readonly type: string
  readonly key: string
  /** For each minute from 1, the request and its repetitions. */
  readonly requests: readonly (readonly StoryEvent[])[]
  readonly ending: string
}

export const REQUESTS_MAX = 5

/** Returns the machines by their types. With `hasBug`, each of them throws on any event that it takes. */
export function storyMachines(pay: AnyActorLogic, hasBug = false): AnyStateMachine[] {
  const audit = assign(() => (hasBug ? Object(undefined).fees.total : {}))
  const to = (target: string) => ({ target, actions: audit })
  const on = (targets: Record<string, string>, others = {}) => ({
    on: {
      ...Object.fromEntries(Object.entries(targets).map(([type, target]) => [type, to(target)])),
      ...others,
    },
  })
  const count = { actions: [audit, assign(({ context }) => ({ count: context.count + 1 }))] }
  const paying = (cents: number, onDone: string, onError = 'end') => ({
    invoke: {
      src: 'pay',
      input: ({ context }: { context: { count: number } }) => cents + context.count,
      onDone,
      onError,
    },
  })
  const machine = (id: string, states: object, actors = {}): AnyStateMachine =>
    setup({ actors: { pay, ...actors } }).createMachine({
      id,
      context: { count: 0 },
      initial: Object.keys(states)[0],
      states: { ...states, end: { type: 'final' } },
    } as never) as unknown as AnyStateMachine
  const payment = machine('payment', {
    authorizing: paying(0, 'challenge'),
    challenge: on({ VERIFIED: 'capturing' }),
    capturing: paying(80, 'end'),
  })
  const forwarding = { on: { VERIFIED: { actions: forwardTo('payment') } } }
  return [
    machine('order', {
      approval: on({ APPROVE: 'charging', CANCEL: 'end' }),
      charging: paying(10, 'paid', 'approval'),
      paid: {},
    }),
    machine('purchase', {
      charging: paying(90, 'paid'),
      paid: on({ CANCEL: 'refunding', SHIPPED: 'shipped' }),
      refunding: paying(-90, 'end'),
      shipped: {},
    }),
    machine('booking', {
      charging: paying(100, 'unconfirmed'),
      unconfirmed: { ...on({ CONFIRM: 'confirmed', CANCEL: 'refunding' }), after: { 86400000: 'refunding' } },
      confirmed: on({ REFUND: 'crediting', CANCEL: 'refunding', CHECK_OUT: 'settling' }),
      crediting: paying(-10, 'confirmed'),
      settling: paying(400, 'end'),
      refunding: paying(-100, 'end'),
    }),
    machine('subscription', {
      charging: paying(20, 'active'),
      active: on({ TOP_UP: 'charging', PAUSE: 'pausing', CANCEL: 'end' }, { PLAN: count }),
      pausing: paying(-5, 'paused'),
      paused: on({ RESUME: 'charging', CANCEL: 'end' }),
    }),
    machine(
      'checkout',
      {
        paying: { ...forwarding, invoke: { id: 'payment', src: 'payment', onDone: 'paid' } },
        paid: on({ SHIPPED: 'end', CANCEL: 'refunding' }),
        refunding: paying(-80, 'end'),
      },
      { payment },
    ),
    machine('invoice', { creating: paying(0, 'open'), open: on({ PAID: 'paid' }), paid: {} }),
    machine('wallet', { idle: on({ DEPOSIT: 'booking' }), booking: paying(5, 'idle') }),
    machine('payout', {
      first: on({ APPROVE: 'noting' }),
      noting: paying(0, 'second'),
      second: on({ APPROVE: 'paying' }),
      paying: paying(-900, 'end'),
    }),
    machine('quote', {
      offered: on({ CHANGE: 'pricing', ACCEPT: 'charging' }),
      pricing: paying(0, 'offered'),
      charging: paying(70, 'end'),
    }),
    machine('meter', { calibrating: paying(0, 'running'), running: { on: { READING: count } } }),
  ]
}

export function endingOf(
  { value, context }: { value: unknown; context: unknown },
  payments: unknown[],
): string {
  return JSON.stringify([value, context, payments])
}

export async function drawStory(random: Random, key: string): Promise<Story> {
  const payments: unknown[] = []
  const machine = random.pick(storyMachines(fromPromise(async ({ input }) => payments.push(input))))
  const model = createActor(machine).start()
  const types = machine.events.filter(type => !type.startsWith('xstate.'))
  const requests: StoryEvent[][] = []
  let n = 0
  await setImmediate()
  for (let left = random.between(1, REQUESTS_MAX); left > 0; left--) {
    const snapshot = model.getSnapshot()
    const possible = snapshot.status === 'active' ? types.filter(type => snapshot.can({ type })) : []
    if (possible.length === 0) break
    const type = random.pick(possible)
    const events: StoryEvent[] = [{ type, n: n++, role: 'meant' }]
    const paymentsBefore = payments.length
    model.send({ type })
    // Only a busy machine can tell a repetition from a second request.
    const role =
      payments.length > paymentsBefore ? random.weighted({ none: 2, click: 1, impatient: 1 }) : 'none'
    if (role !== 'none') events.push({ type, n: n++, role })
    if (role === 'click') model.send({ type })
    requests.push(events)
    await setImmediate()
  }
  const ending = endingOf(model.getSnapshot(), payments)
  model.stop()
  return { type: machine.id, key, requests, ending }
}
