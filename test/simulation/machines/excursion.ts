/** A workflow that a tour starts as a linked actor: it charges, sleeps, and records that it is over. */
import { activity, defineWorkflow } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { ChargeInput, Receipt } from './job.ts'

export interface ExcursionInput {
  id: string
  amount: number
  ms: number
}

export interface ExcursionContext {
  receipts: Receipt[]
  isOver: boolean
}

export function excursionDefinition(outside: Outside, snapshotEvery: number) {
  const charge = activity<Receipt, ChargeInput>(call => outside.charge(call), {
    retry: { attempts: 1_000, initialMs: 10, maxMs: 1_000, nonRetryable: ['Declined'] },
    attemptMs: 2_000,
  })
  return defineWorkflow({
    type: 'excursion',
    version: '3',
    snapshotEvery,
    actors: { charge },
    types: { context: {} as ExcursionContext },
    context: { receipts: [], isOver: false },
    *run({ charge, sleep, context }, { id, amount, ms }: ExcursionInput) {
      try {
        const receipt = yield* charge({ job: id, what: 'excursion', amount })
        context.receipts.push(receipt)
        yield* sleep(ms)
        return receipt.key
      } finally {
        // Set before the sleep: a cancellation during the sleep would skip the rest of this block.
        context.isOver = true
        yield* sleep(ms)
      }
    },
  })
}
