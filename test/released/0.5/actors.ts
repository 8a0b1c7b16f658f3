/**
 * A program written against 0.5: inline steps, compensations, keys from a start id, a suspended run with held
 * events, a large result, a machine that was edited without a version, an imported snapshot, a store, and a
 * source.
 */

import { createMachine } from 'xstate'
import { streamSource } from '#runtime/addons/source/index.ts'
import { defineMachine, defineStore, defineWorkflow, NonRetryableError, step, undo } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

const century = 3_153_600_000_000
export const world = { hasBug: false, call: async (_name: string, key: string) => key }
const call = (name: string, input: string) =>
  step(name, ({ idempotencyKey }) => world.call(`${input} ${name}`, idempotencyKey), { input })

export const checkout = defineWorkflow({
  type: 'checkout',
  version: '1',
  types: { events: {} as { type: 'SHIPPED' } | { type: 'LOST' } },
  *run({ key, receive }) {
    yield* undo(() => call('release', key))
    yield* undo(() => call('refund', key))
    yield* call('charge', key)
    if ((yield* receive(['SHIPPED', 'LOST'])).type === 'LOST') throw new NonRetryableError('it was lost')
    yield* call('thank', key)
  },
})

export const report = defineWorkflow({
  type: 'report',
  version: '1',
  types: { events: {} as { type: 'LINE'; text: string } },
  *run({ receive }) {
    const rows = yield* step('read', async () =>
      Array.from({ length: 5000 }, (_, row) => ({ row, at: new Date(row) })),
    )
    const first = yield* receive('LINE')
    if (world.hasBug) throw new TypeError('a typo')
    return [rows[4999]!.at.getTime(), first.text, (yield* receive('LINE')).text]
  },
})

export const ticketOf = (isEdited: boolean) =>
  defineMachine({
    version: '1',
    machine: createMachine({
      id: 'ticket',
      initial: 'open',
      context: isEdited ? { owner: '', rank: 3 } : { owner: '' },
      states: {
        open: { after: { [century]: 'closed' }, on: isEdited ? { PARK: 'parked' } : {} },
        closed: { type: 'final' },
        ...(isEdited && { parked: { on: { CLOSE: 'closed' } } }),
      },
    }),
  })

export const tally = defineStore({
  type: 'tally',
  version: '1',
  create: () => undefined,
  rememberIdsMs: century,
  store: { context: { count: 0 }, on: { add: context => ({ count: context.count + 1 }) } },
})

export function optionsOf(host: Host) {
  const options = hostOptions(host)
  if (!options.cluster) return options
  return {
    ...options,
    sources: [
      streamSource({
        name: 'clicks',
        stream: 'CLICKS',
        subjects: ['clicks'],
        from: 'start',
        route: (_, to) => void to.actor(tally, 'clicks').send({ type: 'add' }),
      }),
    ],
  }
}
