/** The actors that a deploy changes: the new code adds version 2 of `parcel`, and the type `label`, which that version starts. */
import { defineWorkflow, ref, starts } from '#runtime/index.ts'
import type { CounterEvent } from './counter.ts'

export interface ParcelContext {
  /** The numbers of the SCAN events, in order. */
  scans: number[]
  label?: string
}

export const SCANS = 3

const types = { context: {} as ParcelContext, events: {} as { type: 'SCAN'; n: number } }

const tally = ref<CounterEvent>('counter', 'scans')

/** They are sent in one step, so that several messages of one sender are under way to another shard. */
function reportsOf(key: string): CounterEvent[] {
  return Array.from({ length: SCANS }, (_, at) => ({ type: 'ADD', id: `${key}-${at}`, amount: 1 }))
}

export function releasesFor() {
  const first = defineWorkflow({
    type: 'parcel',
    version: '1',
    types,
    context: { scans: [] },
    *run({ receive, sleep, sendTo, context, key }) {
      while (context.scans.length < SCANS) context.scans.push((yield* receive('SCAN'))!.n)
      yield* sleep(50)
      for (const event of reportsOf(key)) sendTo(tally, event)
    },
  })

  const label = defineWorkflow({
    type: 'label',
    version: '1',
    *run({ sleep, key }, _: object) {
      yield* sleep(100)
      return `for ${key}`
    },
  })

  const second = defineWorkflow({
    type: 'parcel',
    version: '2',
    previous: [first],
    types,
    actors: { print: starts(label) },
    context: { scans: [] },
    *run({ print, receive, sleep, sendTo, context, key }) {
      context.label = yield* print({ key, input: {} })
      while (context.scans.length < SCANS) context.scans.push((yield* receive('SCAN'))!.n)
      yield* sleep(50)
      for (const event of reportsOf(key)) sendTo(tally, event)
    },
  })

  return { old: [first], new: [second, label] } as const
}

export type Release = keyof ReturnType<typeof releasesFor>
