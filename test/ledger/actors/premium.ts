/** A store whose context function parses its input. The edit adds a fee to its context, and a field to its event. */
import { z } from 'zod'
import { defineStore } from '#runtime/index.ts'

export const FEE = 5

interface Premium {
  cents: number
  fee?: number
  paid?: number
}

export function premiumOf(versioned: { version: string }, isEdited: boolean) {
  const input = z.object({ cents: z.int() })
  const payment = z.object({ tip: z.int().transform(euros => euros * 100) })
  return defineStore({
    ...versioned,
    type: 'premium',
    events: { PAY: isEdited ? payment.extend({ by: z.string().optional() }) : payment },
    store: {
      context: (given: unknown): Premium => ({ ...input.parse(given), ...(isEdited && { fee: FEE }) }),
      on: {
        PAY: (context, { tip }: { tip: number }) => ({
          ...context,
          paid: context.cents + tip + (isEdited ? context.fee! : 0),
        }),
        RAISE: (context, { by }: { by: number }) => ({ ...context, cents: context.cents + by }),
      },
    },
  })
}
