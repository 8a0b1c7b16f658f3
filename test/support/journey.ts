/** Actors with a child, delayed events, asks and activities, defined with a given version of Perdure. */
import { assign, sendParent, sendTo, setup } from 'xstate'
import type * as Perdure from '#runtime/index.js'

export const KEYS = Array.from({ length: 12 }, (_, n) => `j-${n}`)

const guide = setup({
  types: { context: {} as { steps: number }, events: {} as { type: 'GO' } },
}).createMachine({
  id: 'guide',
  context: { steps: 0 },
  on: {
    GO: {
      actions: [
        assign({ steps: ({ context }) => context.steps + 1 }),
        sendParent(({ context }) => ({ type: 'ARRIVED', steps: context.steps })),
      ],
    },
  },
})

const innMachine = setup({
  types: { context: {} as { guests: string[] }, events: {} as { type: 'STAY'; guest: string } },
}).createMachine({
  id: 'inn',
  context: { guests: [] },
  on: { STAY: { actions: assign({ guests: ({ context, event }) => [...context.guests, event.guest] }) } },
})

/** On each GO, a journey sends a delayed event to its child `guide`, asks that step's `inn` to record it, and runs an activity. */
export function travelWith({ activity, asks, defineActor }: typeof Perdure) {
  const stamp = activity(async ({ input }: { input: number }) => `stamp ${input}`)
  const machine = setup({
    types: {
      input: {} as { key: string },
      context: {} as { key: string; step: number; guided: number; stamps: string[] },
      events: {} as { type: 'GO'; step: number } | { type: 'ARRIVED'; steps: number } | { type: 'TRIP' },
    },
    actors: { guide, stamp, stay: asks<{ type: 'STAY'; guest: string }, number>('inn', 'count') },
  }).createMachine({
    id: 'journey',
    context: ({ input: { key } }) => ({ key, step: 0, guided: 0, stamps: [] }),
    invoke: { id: 'guide', src: 'guide' },
    on: {
      TRIP: {
        actions: assign(() => {
          throw new Error('tripped')
        }),
      },
    },
    initial: 'resting',
    states: {
      resting: {
        on: {
          GO: {
            target: 'walking',
            actions: [
              assign({ step: ({ event }) => event.step }),
              sendTo('guide', { type: 'GO' }, { delay: 5 }),
            ],
          },
        },
      },
      walking: {
        on: { ARRIVED: { target: 'staying', actions: assign({ guided: ({ event }) => event.steps }) } },
      },
      staying: {
        invoke: {
          src: 'stay',
          input: ({ context: { key, step } }) => ({
            key: `inn-${step}`,
            event: { type: 'STAY', guest: key },
          }),
          onDone: 'stamped',
        },
      },
      stamped: {
        invoke: {
          src: 'stamp',
          input: ({ context }) => context.step,
          onDone: {
            target: 'resting',
            actions: assign({ stamps: ({ context, event }) => [...context.stamps, event.output] }),
          },
        },
      },
    },
  })
  return {
    journey: defineActor({ machine, version: '1' }),
    inn: defineActor({
      machine: innMachine,
      version: '1',
      create: () => undefined as never,
      selectors: { count: ({ context }) => context.guests.length },
    }),
  }
}
