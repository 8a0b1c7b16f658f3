/** What a user's project exports. With `declaration: true`, the package must have a name for each of the inferred types. */
import {
  createRuntime,
  type DurableSnapshot,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  ref,
  starts,
} from 'perdure'
import { setup } from 'xstate'
import { z } from 'zod'
import { approver, charge, double, pause, pay } from './helpers.js'

export const plain = defineWorkflow({
  type: 'plain',
  version: '1',
  actors: { charge, double },
  *run(steps, cents: number) {
    yield* pause(steps)
    return yield* pay(steps, yield* steps.double(cents))
  },
})

export const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { charge, plain },
  context: { by: '' },
  types: {
    events: {} as { type: 'APPROVE'; by: string } | { type: 'REJECT' },
    emitted: {} as { type: 'PAID'; cents: number },
  },
  *run(steps, { cents }: { cents: number }) {
    yield* pause(steps)
    steps.context.by = yield* approver(steps)
    return yield* pay(steps, cents)
  },
})

export const parsed = defineWorkflow({
  type: 'parsed',
  version: '1',
  input: z.object({ name: z.string() }),
  events: { GO: z.object({ n: z.number() }) },
  replies: { GO: z.string() },
  *run(steps) {
    yield* pause(steps)
    // @ts-expect-error it has no such event
    yield* approver(steps)
    // @ts-expect-error it has no such actor
    yield* pay(steps, 1)
  },
})

export const machine = setup({ actors: { all: each(charge), plain: starts(plain) } }).createMachine({})
export const door = defineMachine({ type: 'door', version: '1', machine })
export const cart = defineStore({
  type: 'cart',
  version: '1',
  store: { context: { n: 0 }, on: { add: ({ n }, event: { n: number }) => ({ n: n + event.n }) } },
})
export const toOrder = ref('order', 'o-1')

export const runtime = await createRuntime({ actors: [order, cart] })
export const handles = [runtime.actor(order, 'o-1'), runtime.actor(cart, 'c-1')] as const
export const stats = await runtime.stats()
export const snapshot: DurableSnapshot<typeof order> | undefined = await handles[0].getSnapshot()
export const by: string | undefined = snapshot?.context.by

export const paused = defineWorkflow({ type: 'paused', version: '1', run: pause })
export const started = await runtime.actor(paused, 'p-1').start()
