/** Schemas for the answers of providers. */
import { z } from 'zod'
import { money } from '../intake/fields.ts'

export const id = z.union(
  [z.string().min(1).max(1_000), z.int().transform(String)],
  'expected a text or a whole number',
)
/** A gateway may answer with its own record, where this is an object such as `{ value, currency }`. That is ignored. */
export const paidAmount = z
  .preprocess(given => (typeof given === 'object' ? undefined : given), money.optional())
  .optional()
export const Sent = z.object({ messageId: id })
export const Verdict = z.object({
  decision: z.enum(['accept', 'review', 'reject']),
  probability: z.number().min(0).max(1),
  reasons: z
    .array(z.object({ signal: id, weight: z.number(), value: z.number().optional().catch(undefined) }))
    .max(100)
    .default([]),
  model: id,
})
