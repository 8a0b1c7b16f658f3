/**
 * A program written against 0.6: a paused call, a call under a new key, an open saga, a failed compensation, a
 * late patch, work that an edit has not begun, two actors with the same large value, and events that are queued
 * for a suspended run.
 */

import { createMachine, fromPromise } from 'xstate'
import { streamSource } from '#runtime/addons/source/index.ts'
import { defineMachine, defineWorkflow, NonRetryableError, saga, step, undo } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const LINES = 300
export const world = { hasBug: false, call: async (_name: string, key: string) => key }
const call = (name: string, input: string, pauseAfterMs?: number) =>
  step(name, ({ idempotencyKey }) => world.call(`${input} ${name}`, idempotencyKey), {
    input,
    ...(pauseAfterMs && { retry: { pauseAfterMs } }),
  })

export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  *run({ key }) {
    return yield* call('pay', key, key === 'paused' ? 1000 : undefined)
  },
})
export const booking = defineWorkflow({
  type: 'booking',
  version: '1',
  types: { events: {} as { type: 'LOST' } | { type: 'CLOSE' } },
  *run({ key, receive }) {
    try {
      yield* saga(function* () {
        yield* undo(() => call('refund', key))
        yield* call('charge', key)
        yield* receive('LOST')
        throw new NonRetryableError('it was lost')
      })
    } catch {
      yield* receive('CLOSE')
    }
    return 'undone'
  },
})

export const signupOf = (build: 'unpatched' | 'patched') =>
  defineWorkflow({
    type: 'signup',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    *run({ key, receive, patched }) {
      if (build === 'unpatched' || patched('screening')) yield* call('screen', key)
      yield* call('greet', key)
      yield* receive('GO')
      yield* receive('GO')
      return 'in'
    },
  })

export const claimOf = (isEdited: boolean) =>
  defineMachine({
    version: '1',
    unhandled: 'record',
    machine: createMachine({
      id: 'claim',
      initial: 'open',
      types: { input: {} as { cents: number } },
      context: ({ input }) => ({ cents: input.cents, ...(isEdited && { fee: input.cents / 10 }) }),
      states: {
        open: {
          on: { NOTE: {} },
          ...(isEdited && { invoke: { src: fromPromise(async () => 'fine'), onDone: 'checked' } }),
        },
        checked: { type: 'final' },
      },
    }),
  })

export const text = Array.from({ length: 30_000 }, (_, at) => `clause ${(at * 7919) % 10_007}`).join(' ')
export const contract = defineWorkflow({
  type: 'contract',
  version: '1',
  types: { events: {} as { type: 'SIGN' } },
  *run({ receive }) {
    const read = yield* step('read', async () => ({ text, scan: new Blob([text]) }))
    yield* receive('SIGN')
    return read
  },
})

export const ledger = defineWorkflow({
  type: 'ledger',
  version: '1',
  types: { events: {} as { type: 'LINE'; at: number } },
  *run({ receive }) {
    const lines: number[] = []
    while (lines.length < LINES) {
      lines.push((yield* receive('LINE')).at)
      if (world.hasBug) throw new TypeError('a typo')
    }
    return lines
  },
})

export function optionsOf(host: Host) {
  const options = hostOptions(host)
  if (!options.cluster) return options
  return {
    ...options,
    cluster: { ...options.cluster, zone: 'east' },
    sources: [
      streamSource({
        name: 'lines',
        stream: 'LINES',
        subjects: ['lines'],
        from: 'start',
        route: (message, to) => void to.actor(ledger, 'l').send({ type: 'LINE', at: message.json<number>() }),
      }),
    ],
  }
}
