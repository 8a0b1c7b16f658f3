/** The actors that the requests go to: one workflow, in each condition that a verb may find it in. */
import { z } from 'zod'
import type { Api } from '#actors/contract/contract.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { defineWorkflow, NonRetryableError, type Runtime, step } from '#runtime/index.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

export interface Host {
  readonly runtime: Runtime
  readonly api: Api
}

export const ADD = { type: 'ADD', n: 1 } as const
export const SUBJECTS = [
  'active',
  'missing',
  'done',
  'failed',
  'retrying',
  'suspended',
  'quarantined',
  'child',
  'unknown',
] as const
export type Subject = (typeof SUBJECTS)[number]

export const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  types: { events: {} as typeof ADD },
  *run({ receive, reply }) {
    for (;;) reply(yield* receive('ADD'), 1)
  },
})

export const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { parcel },
  context: { sum: 0 },
  input: z.object({ subject: z.string() }),
  events: { ADD: z.looseObject({ n: z.number() }) },
  selectors: { sum: ({ context }) => context.sum },
  attributes: ({ context }) => ({ sum: context.sum }),
  *run({ receive, reply, context, parcel }, { subject }) {
    if (subject === 'done') return
    if (subject === 'failed') throw new NonRetryableError('declined')
    if (subject === 'child') yield* parcel()
    if (subject === 'retrying')
      yield* step('charge', () => Promise.reject(new Error('504')), {
        retry: { initialMs: NEVER_MS, maxMs: NEVER_MS },
      })
    for (;;) {
      const event = yield* receive('ADD')
      if (subject === 'suspended') throw new TypeError('a bug')
      context.sum += event.n
      reply(event, context.sum)
    }
  },
})

/** Resolves with its address. */
export async function prepare(host: Host, key: string, subject: Subject): Promise<string> {
  if (subject === 'unknown') return `other/${key}`
  const actor = host.runtime.actor(order, key)
  if (subject !== 'missing') await actor.start({ subject })
  if (subject === 'quarantined') await actor.quarantine('a test')
  if (subject === 'suspended') await actor.send(ADD)
  if (subject === 'retrying') await until(async () => (await stateOf(host, actor.id))?.pending?.[0]?.error)
  if (subject !== 'child') return actor.id
  const child = await until(async () => (await stateOf(host, actor.id))?.children?.[0])
  return (await until(() => stateOf(host, child))).id
}

export async function stateOf({ api }: Host, address: string): Promise<ActorView | undefined> {
  return address.startsWith('other/') ? undefined : api.get({ address })
}
