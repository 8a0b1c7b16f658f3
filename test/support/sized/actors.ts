/** Actors with long states, errors and answers. `perdure verify` loads this module too. */
import { MockLanguageModelV4, simulateReadableStream } from 'ai/test'
import { defineAgent } from '#machines/agent/index.ts'
import { activity, defineStore, defineWorkflow, NonRetryableError, ref, step } from '#runtime/index.ts'
import { NEVER_MS } from '../timeouts.ts'

export interface CartInput {
  readonly scale: number
  readonly fate?: 'retrying' | 'inDoubt' | 'failed' | 'queued' | 'letters' | undefined
}

function errorPage(length: number): string {
  const row = (n: number) => `<p class="row">Die Überweisung ${n} ist fehlgeschlagen – bitte später</p>`
  return `502: ${Array.from({ length }, (_, n) => row(n)).join('\n')}`
}

export const row = defineStore({
  type: 'row',
  version: '1',
  create: () => undefined,
  store: {
    context: { count: 0 },
    on: {
      ADD: ({ count }) => ({ count: count + 1 }),
      BAD: (): { count: number } => {
        throw new Error(errorPage(3))
      },
    },
  },
})

export const cart = defineWorkflow({
  type: 'cart',
  version: '1',
  types: { events: {} as { type: 'ADD'; note?: string } },
  context: { items: [] as object[] },
  actors: { pack: activity(async (_: { input: object[] }) => {}, { queue: 'depot', attemptMs: NEVER_MS }) },
  *run({ context, receive, reply, sendTo, pack }, { scale, fate }: CartInput) {
    // Each is printed in five lines.
    context.items = Array.from({ length: 40 * scale }, (_, n) => ({
      sku: `sku-${n}`,
      name: `Café crème ${n}`,
      cents: n,
    }))
    if (fate === 'letters') for (let n = 0; n < 100; n++) sendTo(ref('row', `r-${n}`), { type: 'BAD' })
    if (fate === 'queued') yield* pack(context.items)
    if (fate === 'retrying' || fate === 'failed') {
      const Failure = fate === 'failed' ? NonRetryableError : Error
      const options = { input: context.items, retry: { initialMs: NEVER_MS, maxMs: NEVER_MS } }
      yield* step('charge', () => Promise.reject(new Failure(errorPage(50 * scale))), options)
    }
    if (fate === 'inDoubt')
      yield* step('pay', ({ idempotencyKey }) => Promise.reject(new Error(`no reply to ${idempotencyKey}`)), {
        input: context.items,
      })
    for (;;) reply(yield* receive('ADD'), context.items)
  },
})

export const chat = defineAgent({
  type: 'chat',
  version: '1',
  model: new MockLanguageModelV4({
    doStream: async () => ({
      stream: simulateReadableStream({
        chunks: [
          { type: 'text-start', id: 't' },
          { type: 'text-delta', id: 't', delta: 'An answer of **ordinary** length. 👍\n'.repeat(20) },
          { type: 'text-end', id: 't' },
          {
            type: 'finish',
            finishReason: { unified: 'stop', raw: 'stop' },
            usage: {
              inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
              outputTokens: { total: 1, text: 1, reasoning: 0 },
            },
          },
        ] as const satisfies unknown[],
      }),
    }),
  }),
})
