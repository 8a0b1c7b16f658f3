/** Five kinds of orders with a deadline, and a runtime that gets their payments from a source and an outbox. */

import { assign, sendTo, setup } from 'xstate'
import type { PostgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { streamSource } from '#runtime/addons/source/index.ts'
import { defineMachine, defineWorkflow, type Runtime, step } from '#runtime/index.ts'
import { joinMember } from '#test/support/members.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'

export type Paid = { type: 'PAID'; n: number }

const types = { events: {} as Paid }

const order = defineWorkflow({
  type: 'order',
  types,
  *run({ receive }, deadline: number) {
    const paid = yield* receive('PAID', { until: new Date(deadline) })
    return yield* step('close', async () => (paid ? [paid.n] : []))
  },
})

const auction = defineWorkflow({
  type: 'auction',
  types,
  *run({ receive }, deadline: number) {
    for (const bids: number[] = []; ;) {
      const bid = yield* receive('PAID', { until: new Date(deadline) })
      if (bid === undefined) return bids
      bids.push(bid.n)
    }
  },
})

const machineTypes = { ...types, input: 0, context: {} as { deadline: number; paid: number[] } }

const till = setup({
  types: { ...machineTypes, output: [] as number[] },
  delays: { deadline: ({ context }) => context.deadline - Date.now() },
}).createMachine({
  context: ({ input }) => ({ deadline: input, paid: [] }),
  initial: 'open',
  states: {
    open: {
      on: { PAID: { actions: assign({ paid: ({ context, event }) => [...context.paid, event.n] }) } },
      after: { deadline: 'closed' },
    },
    closed: { type: 'final' },
  },
  output: ({ context }) => context.paid,
})

/** Its deadline is that of a child, to which it forwards the payments. */
const tab = defineMachine({
  machine: setup({ types: machineTypes, actors: { till } }).createMachine({
    id: 'tab',
    context: ({ input }) => ({ deadline: input, paid: [] }),
    initial: 'open',
    states: {
      open: {
        invoke: {
          id: 'till',
          src: 'till',
          input: ({ context }) => context.deadline,
          onDone: { target: 'closed', actions: assign({ paid: ({ event }) => event.output }) },
        },
        on: { PAID: { actions: sendTo('till', ({ event }) => event) } },
      },
      closed: { type: 'final' },
    },
    output: ({ context }) => context.paid,
  }),
})

/** It takes the payments itself, until its child's deadline. */
const seat = defineMachine({
  machine: setup({ types: machineTypes, actors: { till } }).createMachine({
    id: 'seat',
    context: ({ input }) => ({ deadline: input, paid: [] }),
    initial: 'held',
    states: {
      held: {
        invoke: { id: 'till', src: 'till', input: ({ context }) => context.deadline, onDone: 'released' },
        on: { PAID: { actions: assign({ paid: ({ context, event }) => [...context.paid, event.n] }) } },
      },
      released: { type: 'final' },
    },
    output: ({ context }) => context.paid,
  }),
})

/** Its first payment races against the deadline of its grandchild. */
const trip = defineWorkflow({
  type: 'trip',
  types,
  actors: { seat },
  *run({ seat, receive, race }, deadline: number) {
    const won = yield* race({ paid: receive('PAID'), released: seat(deadline) })
    return won.first === 'paid' ? [won.value.n] : []
  },
})

/** Below each type of order, the child that has its deadline. */
export const TILLS: Readonly<Record<string, string>> = { tab: 'till', seat: 'till', trip: 'seat/till' }

/** They all take the same input and events. */
export const actors = [order, auction, tab, seat, trip] as (typeof order)[]
export const logger = { warn() {}, error() {} }

export interface Setting {
  readonly path: string
  readonly servers: string
  /** The name of the cluster; absent for an embedded runtime. */
  readonly cluster: string | undefined
}

export function openShop(
  { path, servers, cluster }: Setting,
  outbox: PostgresOutbox | undefined,
  catchUpMsMax = NEVER_MS,
): Promise<Runtime> {
  const source = streamSource({
    name: 'payments',
    servers,
    stream: 'ORDERS',
    route(message, to) {
      const { kind, key, event } = message.json<{ kind: number; key: string; event: Paid }>()
      to.actor(actors[kind]!, key).send(event)
    },
  })
  return joinMember({
    actors,
    path,
    logger,
    outbox,
    sources: [source],
    metrics: true,
    limits: { catchUpMsMax, leaveMsMax: 500 },
    ...(cluster && { cluster: { servers, name: cluster, shards: 2 } }),
  })
}
