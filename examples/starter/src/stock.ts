/** The stock of one product. Its key is the product's name, as in `stock/tea`. */
import { defineMachine } from 'perdure'
import { assign, setup } from 'xstate'
import { z } from 'zod'

const machine = setup({
  types: {
    input: {} as { available: number },
    context: {} as { available: number; reservedFor: string[] },
    events: {} as
      | { type: 'RESERVE'; order: string }
      | { type: 'RELEASE'; order: string }
      | { type: 'SELL'; order: string }
      | { type: 'RESTOCK'; count: number },
  },
}).createMachine({
  id: 'stock',
  context: ({ input }) => ({ available: input.available, reservedFor: [] }),
  initial: 'inStock',
  states: {
    inStock: {
      always: { guard: ({ context }) => context.available === 0, target: 'soldOut' },
      on: {
        RESERVE: {
          actions: assign(({ context, event }) => ({
            available: context.available - 1,
            reservedFor: [...context.reservedFor, event.order],
          })),
        },
      },
    },
    soldOut: {
      always: { guard: ({ context }) => context.available > 0, target: 'inStock' },
    },
  },
  on: {
    RELEASE: {
      guard: ({ context, event }) => context.reservedFor.includes(event.order),
      actions: assign(({ context, event }) => ({
        available: context.available + 1,
        reservedFor: context.reservedFor.filter(order => order !== event.order),
      })),
    },
    SELL: {
      actions: assign(({ context, event }) => ({
        reservedFor: context.reservedFor.filter(order => order !== event.order),
      })),
    },
    RESTOCK: {
      actions: assign(({ context, event }) => ({
        available: context.available + event.count,
      })),
    },
  },
})

export const stock = defineMachine({
  machine,
  version: '1',
  input: z.object({ available: z.int().nonnegative() }),
  events: { RESTOCK: z.object({ count: z.int().positive() }) },
  // The first event for a product starts its actor, with this input.
  create: () => ({ available: 10 }),
  selectors: {
    isReservedFor: ({ context }, _now, order: string) =>
      context.reservedFor.includes(order),
  },
})
