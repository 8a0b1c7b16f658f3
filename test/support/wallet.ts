/** Workflows that show the idempotency keys and tokens of their activities. */
import { type ActivityArguments, activity, type Client, defineWorkflow, each } from '#runtime/index.ts'

export const pay = activity(async ({ idempotencyKey }: ActivityArguments<unknown>) => idempotencyKey)

type How = 'pay' | 'refund' | 'payAll'

export const wallet = defineWorkflow({
  type: 'wallet',
  version: '1',
  create: () => undefined,
  types: { events: {} as { type: 'DO'; how: How; input: unknown } },
  actors: { pay, refund: pay, payAll: each(pay, { concurrency: 4 }) },
  *run({ pay, refund, payAll, receive, reply }) {
    for (;;) {
      const event = yield* receive('DO')
      if (event.how !== 'payAll') reply(event, [yield* { pay, refund }[event.how](event.input)])
      else {
        const items = yield* payAll(event.input as unknown[])
        reply(
          event,
          items.map(item => item.status === 'fulfilled' && item.value),
        )
      }
    }
  },
})

/** Makes a wallet call an activity, and returns the keys that it got. */
export async function keysOf(
  client: Pick<Client, 'actor'>,
  how: How,
  input: unknown,
  key = 'w',
): Promise<string[]> {
  return (await client.actor(wallet, key).call({ type: 'DO', how, input })) as string[]
}

/** Hands off one activity, whose token is added to `tokens`, and ends with its result. */
export function signingWallet(tokens: string[]) {
  const sign = activity<string, string>(async ({ token, elsewhere }) => {
    tokens.push(token)
    return elsewhere()
  })
  return defineWorkflow({
    type: 'signing',
    version: '1',
    types: { events: {} as { type: 'SIGN'; what: string } },
    actors: { sign },
    *run({ sign, receive }) {
      return yield* sign((yield* receive('SIGN')).what)
    },
  })
}
