/** Accounts that take no credit while they wait for their own payment, so two that pay each other wait forever. */
import { calls, defineWorkflow } from '#runtime/index.ts'

export const account = defineWorkflow({
  type: 'account',
  version: '1',
  create: () => undefined,
  types: { events: {} as { type: 'PAY'; to: string } | { type: 'CREDIT' } },
  actors: { credit: calls<{ type: 'CREDIT' }, undefined>('account') },
  *run({ receive, reply, credit }) {
    const { to } = yield* receive('PAY')
    yield* credit({ key: to, event: { type: 'CREDIT' } })
    reply(yield* receive('CREDIT'), undefined)
  },
})
