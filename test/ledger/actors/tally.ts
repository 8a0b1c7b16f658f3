/** A workflow that reads no note until it is opened, so that stored notes queue for it. */
import { activity, type defineWorkflow, NonRetryableError } from 'perdure'

/** The keys of the tallies that cannot be opened. */
export const refusedTallies = new Set<string>()
export const LAST_NOTE = 'last'

const open = activity(async ({ input }: { input: string }) => {
  if (refusedTallies.has(input)) throw new NonRetryableError('the tally is refused')
})

export function tallyOf(define: typeof defineWorkflow, versioned: { version: string }) {
  return define({
    ...versioned,
    type: 'tally',
    types: { events: {} as { type: 'OPEN' } | { type: 'NOTE'; name: string } },
    actors: { open },
    *run({ receive, open, continueAsNew, key }, names: readonly string[]) {
      if (names.length === 0) {
        yield* receive('OPEN', { timeoutMs: '30d' })
        yield* open(key)
      }
      const { name } = yield* receive('NOTE')
      return name === LAST_NOTE ? names : yield* continueAsNew([...names, name])
    },
  })
}
