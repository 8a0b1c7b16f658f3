/** A program written against 1.4: a parcel that names its depot by the depot's definition. */

import { assign, emit, sendTo, setup } from 'xstate'
import { type ActivityArguments, activity, defineMachine, ref } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const world = { call: async (_key: string, _signal: AbortSignal) => {} }

const printLabel = activity(({ idempotencyKey, signal }: ActivityArguments<void>) =>
  world.call(idempotencyKey, signal),
)

export const depot = defineMachine({
  version: '1',
  machine: setup({
    types: { context: {} as { parcels: string[] }, events: {} as { type: 'ARRIVED'; parcel: string } },
  }).createMachine({
    id: 'depot',
    context: { parcels: [] },
    on: {
      ARRIVED: { actions: assign({ parcels: ({ context, event }) => [...context.parcels, event.parcel] }) },
    },
  }),
})

export const parcel = defineMachine({
  version: '1',
  machine: setup({
    types: { events: {} as { type: 'CANCEL' }, emitted: {} as { type: 'packed' } | { type: 'shipped' } },
    actors: { printLabel },
  }).createMachine({
    id: 'parcel',
    // The reference is stored with the context, so a later release must still be able to read it.
    context: () => ({ depot: ref(depot, 'north') }),
    initial: 'printing',
    states: {
      printing: {
        entry: emit({ type: 'packed' }),
        invoke: { src: 'printLabel', onDone: 'shipped' },
        on: { CANCEL: 'canceled' },
      },
      shipped: {
        type: 'final',
        entry: [
          emit({ type: 'shipped' }),
          sendTo(
            ({ context }) => context.depot,
            ({ self }) => ({ type: 'ARRIVED', parcel: self.key }),
          ),
        ],
      },
      canceled: { type: 'final' },
    },
  }),
})

export const optionsOf = (host: Host) => ({ actors: [parcel, depot], ...hostOptions(host) })
