/**
 * A bank account. Deposits, debits and credits are not idempotent, so a duplicate delivery shows in the balance. It
 * must be started explicitly, and refuses unhandled events.
 */

import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'

export interface AccountContext {
  balance: number
  /** Transfer ids in order, once for each time the operation was applied. */
  debits: string[]
  credits: string[]
  undone: string[]
  deposits: string[]
  /** The result of the last operation, which an ask selects. */
  last: boolean
}

export type AccountEvent =
  | { type: 'DEPOSIT'; id: string; amount: number }
  | { type: 'DEBIT'; transfer: string; amount: number }
  | { type: 'CREDIT'; transfer: string; amount: number }
  | { type: 'UNDO'; transfer: string; amount: number }
  | { type: 'CHECK'; transfer: string; amount: number }
  | { type: 'DANCE' }

export function accountDefinition(snapshotEvery: number) {
  const machine = setup({
    types: {
      input: {} as { balance: number },
      context: {} as AccountContext,
      events: {} as AccountEvent,
    },
  }).createMachine({
    id: 'account',
    context: ({ input }) => ({
      balance: input.balance,
      debits: [],
      credits: [],
      undone: [],
      deposits: [],
      last: false,
    }),
    on: {
      DEPOSIT: {
        actions: assign(({ context, event }) => ({
          balance: context.balance + event.amount,
          deposits: [...context.deposits, event.id],
        })),
      },
      DEBIT: [
        { guard: ({ context, event }) => context.balance < event.amount, actions: assign({ last: false }) },
        {
          actions: assign(({ context, event }) => ({
            balance: context.balance - event.amount,
            debits: [...context.debits, event.transfer],
            last: true,
          })),
        },
      ],
      CREDIT: {
        actions: assign(({ context, event }) => ({
          balance: context.balance + event.amount,
          credits: [...context.credits, event.transfer],
          last: true,
        })),
      },
      UNDO: [
        {
          // Idempotent, because a transfer repeats UNDO when its ask times out.
          guard: ({ context: { debits, undone }, event: { transfer } }) =>
            debits.includes(transfer) && !undone.includes(transfer),
          actions: assign(({ context, event }) => ({
            balance: context.balance + event.amount,
            undone: [...context.undone, event.transfer],
            last: true,
          })),
        },
        { actions: assign({ last: false }) },
      ],
      CHECK: {
        actions: assign({ last: ({ context, event }) => context.credits.includes(event.transfer) }),
      },
    },
  })
  return defineMachine({
    machine,
    version: '1',
    unhandled: 'refuse',
    selectors: { last: snapshot => snapshot.context.last },
    snapshotEvery,
  })
}
