/**
 * A saga: debits one account, pays an external fee, credits another account, and undoes the debit if a later step
 * fails. It always ends, reports its end to a counter, and preserves the total of all accounts.
 */
import { sendTo, setup } from 'xstate'
import { activity, asks, defineMachine, ref } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { AccountEvent, accountDefinition } from './account.ts'
import type { CounterEvent } from './counter.ts'

export interface TransferInput {
  id: string
  from: string
  to: string
  amount: number
}

const ASK_MS = 5_000

function parts(outside: Outside, account: ReturnType<typeof accountDefinition>) {
  return setup({
    types: {
      input: {} as TransferInput,
      context: {} as TransferInput,
      output: {} as { end: string },
    },
    actors: {
      ask: asks(account, 'last', { timeoutMs: ASK_MS }),
      fee: activity<unknown, TransferInput>(call => outside.charge(call), {
        retry: { attempts: 1_000, initialMs: 10, maxMs: 1_000, nonRetryable: ['Declined'] },
        attemptMs: 2_000,
      }),
    },
    actions: {
      tell: sendTo(
        () => ref<CounterEvent>('counter', 'ends'),
        ({ context }) => ({ type: 'ADD' as const, id: context.id, amount: 1 }),
      ),
    },
    guards: {
      tooLate: ({ event }) => (event as { error?: { code?: string } }).error?.code === 'Timeout',
      // The account is quarantined, and refuses an ask with so little time: it was not applied and must be repeated.
      resting: ({ event }) => (event as { error?: { code?: string } }).error?.code === 'Unavailable',
    },
    delays: { again: 100 },
  })
}

export function transferDefinition(outside: Outside, account: ReturnType<typeof accountDefinition>) {
  const machine = parts(outside, account).createMachine({
    id: 'transfer',
    context: ({ input }) => input,
    initial: 'debiting',
    states: {
      debiting: {
        invoke: {
          src: 'ask',
          input: ({ context: c }) => ({ key: c.from, event: order('DEBIT', c) }),
          onDone: [{ guard: ({ event }) => event.output === true, target: 'paying' }, { target: 'refused' }],
          onError: 'undoing',
        },
      },
      paying: {
        invoke: {
          src: 'fee',
          input: ({ context }) => context,
          onDone: 'crediting',
          onError: 'undoing',
        },
      },
      crediting: {
        invoke: {
          src: 'ask',
          input: ({ context: c }) => ({ key: c.to, event: order('CREDIT', c) }),
          onDone: 'settled',
          onError: [{ guard: 'tooLate', target: 'checking' }, 'undoing'],
        },
      },
      checking: {
        invoke: {
          src: 'ask',
          input: ({ context: c }) => ({ key: c.to, event: order('CHECK', c) }),
          onDone: [{ guard: ({ event }) => event.output === true, target: 'settled' }, { target: 'undoing' }],
          onError: [
            { guard: 'tooLate', target: 'checking', reenter: true },
            { guard: 'resting', target: 'waitingToCheck' },
            'undoing',
          ],
        },
      },
      undoing: {
        invoke: {
          src: 'ask',
          input: ({ context: c }) => ({ key: c.from, event: order('UNDO', c) }),
          onDone: 'undone',
          onError: [
            { guard: 'tooLate', target: 'undoing', reenter: true },
            { guard: 'resting', target: 'waitingToUndo' },
            'undone',
          ],
        },
      },
      waitingToCheck: { after: { again: 'checking' } },
      waitingToUndo: { after: { again: 'undoing' } },
      settled: { type: 'final', entry: 'tell' },
      refused: { type: 'final', entry: 'tell' },
      undone: { type: 'final', entry: 'tell' },
    },
  })
  return defineMachine({ machine, version: '1' })
}

function order(
  type: 'DEBIT' | 'CREDIT' | 'UNDO' | 'CHECK',
  { id, amount }: TransferInput,
): Extract<AccountEvent, { transfer: string }> {
  return { type, transfer: id, amount }
}
