/** A workflow that reads no note until it is opened, so that notes queue for it, and another that sends it some. */
import { activity, calls, defineWorkflow, NonRetryableError, sends } from '#runtime/index.ts'

/** The keys of the tallies that cannot be opened. */
export const refusedTallies = new Set<string>()
export const LAST_NOTE = 'last'

const open = activity(async ({ input }: { input: string }) => {
  if (refusedTallies.has(input)) throw new NonRetryableError('the tally is refused')
})

export function tallyOf(versioned: { version: string }) {
  return defineWorkflow({
    ...versioned,
    type: 'tally',
    types: { events: {} as { type: 'OPEN' } | { type: 'NOTE'; name: string } },
    actors: { open },
    *run({ receive, reply, open, continueAsNew, key }, names: readonly string[]) {
      if (names.length === 0) {
        yield* receive('OPEN', { timeoutMs: '30d' })
        yield* open(key)
      }
      const note = yield* receive('NOTE')
      const { name } = note
      reply(note, name)
      return name === LAST_NOTE ? names : yield* continueAsNew([...names, name])
    },
  })
}

interface Round {
  readonly verb: 'sends' | 'calls'
  readonly key: string
  readonly names: readonly string[]
  readonly bytes: number
}

/** Returns the last reply, or 'error'. */
export function courierOf(versioned: { version: string }) {
  return defineWorkflow({
    ...versioned,
    type: 'courier',
    actors: { sends: sends('tally'), calls: calls('tally') },
    *run(tools, { verb, key, names, bytes }: Round) {
      let reply: unknown
      try {
        for (const name of names) {
          const event = { type: 'NOTE', name, text: 'x'.repeat(bytes) }
          reply = yield* tools[verb]({ key, event })
        }
      } catch {
        return 'error'
      }
      return reply
    },
  })
}
