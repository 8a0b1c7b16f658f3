/** Definitions that change within their version, for the tests of deploys. */
import { setup } from 'xstate'
import { type ActivityOptions, activity, defineMachine, defineWorkflow } from '#runtime/index.ts'

/** Each `PAY` calls a gateway that always fails, and records the number of the last attempt. `AUDIT` calls `audit`, if there is one. */
export function paymentWith(options: ActivityOptions, { hasAudit = false, isVersioned = true } = {}) {
  const charge = activity(({ attempt }) => Promise.reject(new Error(String(attempt))), options)
  const audit = activity(async () => 'audited')
  return defineWorkflow({
    type: 'payment',
    ...(isVersioned && { version: '1' }),
    types: { events: {} as { type: 'PAY' } | { type: 'AUDIT' } | { type: 'END' } },
    context: { results: [] as string[] },
    snapshotEvery: 7,
    actors: { charge, ...(hasAudit && { audit }) } as { charge: typeof charge; audit: typeof audit },
    *run({ charge, audit, receive, context }) {
      for (;;) {
        const { type } = yield* receive(['PAY', 'AUDIT', 'END'])
        if (type === 'END') return context.results
        try {
          context.results.push(yield* type === 'PAY' ? charge(null) : audit(null))
        } catch (error) {
          context.results.push((error as Error).message)
        }
      }
    },
  })
}

export const attempts = (count: number, more: ActivityOptions = {}): ActivityOptions => ({
  retry: { attempts: count, initialMs: count },
  ...more,
})

/** `GO` ends it in the state `last`. */
export function doorEndingIn(last: string, version = '1') {
  const machine = setup({}).createMachine({
    id: 'door',
    context: { opened: 3 },
    initial: 'open',
    states: { open: { on: { GO: last } }, [last]: { type: 'final', tags: 'over' } },
    output: { last },
  })
  return defineMachine({ machine, version })
}
