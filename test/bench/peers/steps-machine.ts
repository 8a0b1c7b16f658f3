/** The four steps of the peers bench as an XState machine, which Perdure and Restate's adapter both run. */
import type * as XState from 'xstate'
import { services } from '../services.ts'

/** Makes a system's own kind of promise logic, whose result that system records. */
type Durable = <Output>(
  run: (call: { input: string }) => Promise<Output>,
) => XState.PromiseActorLogic<Output, string>

/** @param xstate the copy of XState that the system has loaded */
export function stepsMachine({ assign, setup }: typeof XState, durable: Durable) {
  const input = ({ context }: { context: { orderId: string } }) => context.orderId
  return setup({
    types: {
      input: {} as { orderId: string } | undefined,
      context: {} as { orderId: string; receipt: string },
    },
    actors: {
      enrich: durable(services.enrich),
      score: durable(services.score),
      charge: durable(({ input }) => services.charge(input)),
      notify: durable(services.notify),
    },
  }).createMachine({
    id: 'order',
    context: ({ input }) => ({ orderId: input?.orderId ?? '', receipt: '' }),
    initial: 'enriching',
    states: {
      enriching: { invoke: { src: 'enrich', input, onDone: 'scoring' } },
      scoring: {
        invoke: {
          src: 'score',
          input,
          onDone: [{ guard: ({ event }) => event.output > 0.7, target: 'rejected' }, { target: 'charging' }],
        },
      },
      charging: {
        invoke: {
          src: 'charge',
          input,
          onDone: { target: 'notifying', actions: assign({ receipt: ({ event }) => event.output }) },
        },
      },
      notifying: { invoke: { src: 'notify', input, onDone: 'paid' } },
      rejected: { type: 'final' },
      paid: { type: 'final' },
    },
    output: ({ context }) => context.receipt,
  })
}
