/** Helpers of workflows, in a file of their own. */
import { type ActivityArguments, activity, type Steps } from 'perdure'

export const charge = activity(async ({ input }: ActivityArguments<number>) => `receipt of ${input}`)
export const double = activity(({ input }: ActivityArguments<number>) => 2 * input)

export function* pay(steps: Steps<{ charge: typeof charge }>, cents: number) {
  return yield* steps.charge(cents)
}

export function* pause({ sleep }: Steps) {
  yield* sleep('1h')
}

export function* approver({
  receive,
}: Steps<Record<never, never>, unknown, { type: 'APPROVE'; by: string }>) {
  return (yield* receive('APPROVE')).by
}
