/**
 * A program written against 1.0: an ask and a call that wait for a quarantine, commands that a suspended machine
 * holds, an event that was ignored during an invoke, a store that is edited afterwards, and calls that are made
 * after a backup.
 */

import { assign, setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  asks,
  calls,
  defineMachine,
  defineStore,
  defineWorkflow,
  type Runtime,
  step,
  undo,
} from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const world = { hasBug: false, call: async (_name: string, _key: string) => {} }
const typo = () => {
  if (world.hasBug) throw new TypeError('a typo')
  return true
}

export const stock = defineStore({
  type: 'stock',
  version: '1',
  create: () => undefined,
  selectors: { takers: ({ context }) => context.takers },
  store: {
    context: { takers: [] as string[] },
    on: { TAKE: ({ takers }, { by }: { by: string }) => ({ takers: [...takers, by] }) },
  },
})

export const buyer = defineMachine({
  version: '1',
  machine: setup({ actors: { take: asks(stock, 'takers') } }).createMachine({
    id: 'buyer',
    initial: 'asking',
    context: ({ self }) => ({ key: self.key! }),
    states: {
      served: {},
      refused: {},
      asking: {
        invoke: {
          src: 'take',
          input: ({ self }) => ({ key: 's', event: { type: 'TAKE', by: self.key! } }),
          onDone: 'served',
          onError: 'refused',
        },
      },
    },
  }),
})

export const clerk = defineWorkflow({
  type: 'clerk',
  version: '1',
  types: { events: {} as { type: 'QUOTE' } },
  *run({ receive, reply }) {
    reply(yield* receive('QUOTE'), 7)
  },
})
export const caller = defineWorkflow({
  type: 'caller',
  version: '1',
  actors: { quote: calls(clerk) },
  *run({ quote }) {
    return yield* quote({ key: 'c', event: { type: 'QUOTE' } })
  },
})

const charge = activity(({ input, idempotencyKey }: ActivityArguments<string>) =>
  world.call(`${input} charge`, idempotencyKey),
)
export const ticket = defineMachine({
  version: '1',
  rememberIdsMs: '18000d',
  cancelEvent: () => ({ type: 'NOTE' as const, text: 'cancel' }),
  machine: setup({
    actors: { charge },
    types: { events: {} as { type: 'NOTE'; text: string; by?: string } },
  }).createMachine({
    id: 'ticket',
    initial: 'charging',
    context: { isPaid: false, notes: [] as string[] },
    states: {
      charging: {
        invoke: {
          src: 'charge',
          input: ({ self }) => self.key!,
          onDone: { target: 'paid', actions: assign({ isPaid: typo }) },
        },
      },
      paid: {
        on: { NOTE: { actions: assign({ notes: ({ context, event }) => [...context.notes, event.text] }) } },
      },
    },
  }),
})

type Text = { text: string }
const labelOf = (SET: (context: Text, event: Text) => Text) =>
  defineStore({ type: 'label', version: '1', store: { context: { text: '' }, on: { SET } } })
export const labels = {
  before: labelOf((_, { text }) => ({ text })),
  edited: labelOf((_, { text }) => ({ text: text.trim() })),
}

export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  types: { events: {} as { type: 'PAY' } },
  *run({ key, receive }, cents: number) {
    const call = (name: string, input?: number, nth = '') =>
      step(name, ({ idempotencyKey }) => world.call(`${key} ${name}${nth}`, idempotencyKey), { input })
    yield* undo(() => call('refund', cents))
    yield* call('mail')
    for (const nth of [' 1', ' 2']) yield* call('reserve', cents, nth)
    yield* receive('PAY')
    yield* call('transfer', cents)
    yield* receive('PAY')
  },
})

/**
 * What the backup lacks. After the restore, one payout gets its PAY again and the others do not, which changes no
 * key.
 */
export async function workAfterBackup(runtime: Runtime, pay: (key: string) => Promise<void>) {
  await runtime.actor(payout, 'named').start(20, { id: 'start-named' })
  await runtime.actor(payout, 'plain').start(30)
  await runtime.actor(ticket, 'later').start(undefined, { until: 'paid' })
  for (const key of ['early', 'named', 'plain']) {
    await runtime.actor(payout, key).waitFor('#PAY')
    await pay(key)
    await runtime.actor(payout, key).cancel('a mistake')
    await runtime.actor(payout, key).waitFor(({ status }) => status !== 'active')
  }
}

export const optionsOf = (label: typeof labels.before, host: Host) => ({
  actors: [stock, buyer, clerk, caller, ticket, label, payout],
  ...hostOptions(host),
})
