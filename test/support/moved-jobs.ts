/** The actors of the tests of moves. */
import { streamSource } from '#runtime/addons/source/index.ts'
import { type ActivityArguments, activity, defineWorkflow } from '#runtime/index.ts'
import { add, list, OWNER } from './outbox-actors.ts'

/** The idempotency key of each attempt that has run in this process, by job. */
export const printed = new Map<string, string[]>()

export const print = activity(
  async ({ input, idempotencyKey }: ActivityArguments<string>) => {
    printed.set(input, [...(printed.get(input) ?? []), idempotencyKey])
  },
  { queue: 'printers', overallMs: '1h' },
)

export const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { emitted: {} as { type: 'printed' } },
  actors: { print },
  *run({ print, emit }, input: string) {
    yield* print(input)
    emit({ type: 'printed' })
  },
})

/** Its commands have no ids of their own, so a message that is read twice is listed twice. */
export function listSource(servers: string) {
  return streamSource({
    name: 'items',
    servers,
    stream: 'ORDERS',
    route: (message, to) => void to.actor(list, 'stream').send(add(message.json()), { start: OWNER }),
  })
}

export const JOB_OPTIONS = { actors: [job, list], logger: { info() {}, warn() {}, error() {} } }
