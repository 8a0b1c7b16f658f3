/** The checkout as a new user writes it, with no option of retries or timeouts, and two faulty builds of it. */

import { createMachine } from 'xstate'
import { z } from 'zod'
import { defineMachine, defineWorkflow, NonRetryableError, saga, step, undo } from '#runtime/index.ts'

export type Build = 'good' | 'typeError' | 'changedStep' | 'saga'

export interface Call {
  readonly name: 'reserve' | 'screen' | 'charge' | 'refund' | 'release'
  readonly order: string
  readonly key: string
  readonly cents: number
}

/** Calls the stock or the gateway. A charge resolves with a receipt, unless the card is declined. */
export type Provider = (call: Call) => Promise<string | undefined>

export function checkoutOf(build: Build, provider: Provider) {
  return defineWorkflow({
    type: 'checkout',
    version: '1',
    input: z.object({ cents: z.number() }),
    events: { SHIPPED: z.object({ tracking: z.string() }) },
    *run({ key: order, receive }, { cents }) {
      const request = (name: Call['name']) =>
        step(name, ({ idempotencyKey: key }) => provider({ name, order, key, cents }))

      yield* undo(() => request('release'))
      yield* request('reserve')
      if (build === 'changedStep') yield* request('screen')

      yield* undo(() => request('refund'))
      const receipt = yield* step('charge', async ({ idempotencyKey: key }) => {
        const given = await provider({ name: 'charge', order, key, cents })
        if (given === undefined) throw new NonRetryableError('the card was declined')
        return given
      })

      const shipped = yield* receive('SHIPPED', { timeoutMs: '14d' })
      if (!shipped) throw new Error('it was never shipped')
      const parcel: { tracking: string } = build === 'typeError' ? Object(shipped).parcel : shipped
      return { receipt, tracking: parcel.tracking.trim() }
    },
  })
}

/** The build `saga`: it knows that the gateway forgets keys, but not that it throws a decline as an ordinary error. */
export function sagaCheckoutOf(provider: Provider) {
  const keyed = { retry: { pauseAfterMs: '23h' } } as const
  return defineWorkflow({
    type: 'checkout',
    version: '1',
    input: z.object({ cents: z.number() }),
    events: { SHIPPED: z.object({ tracking: z.string() }) },
    *run({ key: order, receive }, { cents }) {
      const request = (name: Call['name'], options = {}) =>
        step(name, ({ idempotencyKey: key }) => provider({ name, order, key, cents }), options)
      try {
        return yield* saga(function* () {
          yield* undo(() => request('release'))
          yield* request('reserve')
          yield* undo(() => request('refund', keyed))
          const receipt = yield* request('charge', keyed)
          if (!(yield* receive('SHIPPED', { timeoutMs: '14d' })))
            throw new NonRetryableError('it was never shipped')
          return receipt
        })
      } catch (error) {
        if (error instanceof NonRetryableError) return 'given up'
        throw error
      }
    },
  })
}

/** Its commands wake the shards, which then see that the date has changed. */
export const visitor = defineMachine({ version: '1', machine: createMachine({ id: 'visitor' }) })
