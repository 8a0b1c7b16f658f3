/** The machines. A shipment follows the program in its input, and an account only books events. */

import {
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  emit,
  enqueueActions,
  sendTo,
  setup,
} from 'xstate'
import { type ActivityArguments, type AnyDefinition, activity, type starts } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import {
  account,
  type activities,
  type Books,
  type Code,
  emptyBooks,
  type Incoming,
  type Input,
  itemReceipts,
  itemsOf,
  type Receipts,
  throwIfBuggy,
  types,
} from './parts.ts'
import type { Node } from './programs.ts'

type Parts = Pick<ReturnType<typeof activities>, 'pay' | 'payEach'> & {
  child: AnyDefinition['machine']
  linked: ReturnType<typeof starts<Receipts, Input>>
}

type Context = Books & { program: readonly Node[]; secret: string | undefined; isClosed: boolean }
type Arguments = { context: Context }

const nodeOf = ({ context }: Arguments) => context.program[0]!
const noteOf = (state: Arguments) => ({ type: 'NOTE', name: nodeOf(state).name }) as const
const bodyOf = (state: Arguments) => ({ program: nodeOf(state).body })

function sendByRef(state: Arguments): Partial<Context> {
  account().send(noteOf(state))
  return {}
}

/** The transition that ends a node. */
function toNext<Output>(receiptsOf: (node: Node, output: Output) => Receipts) {
  const actions = assign(({ context, event }: Arguments & { event: AnyEventObject }) => ({
    receipts: { ...context.receipts, ...receiptsOf(context.program[0]!, event.output) },
    program: context.program.slice(1),
  }))
  return { target: 'next', actions: actions as never }
}

const afterChild = toNext((_, receipts: Receipts) => receipts)
const afterSend = toNext(({ name }) => ({ [name]: 'sent' }))
const byKind = ['pay', 'each', 'send', 'sendByRef', 'action', 'wait', 'child', 'linked'].map(kind => ({
  guard: (state: Arguments) => nodeOf(state).kind === kind,
  target: kind,
}))

export function shipmentMachine(actors: Parts, outside: Outside, code: Code) {
  // A throw on a failed item would be a bug that no deploy fixes.
  const afterEach = toNext((node, results: PromiseSettledResult<string>[]) =>
    results.some(({ status }) => status === 'rejected') ? {} : itemReceipts(node, results),
  )
  const afterPay = toNext(({ name }, receipt: string) => {
    throwIfBuggy(code, name)
    return { [name]: receipt }
  })
  return setup({
    types: { ...types, context: {} as Context, input: {} as Input, output: {} as Receipts },
    actors,
    actions: { act: (_, step: string) => outside.act(step) },
  }).createMachine({
    id: 'shipment',
    context: ({ input: { program, secret } }) => ({ ...emptyBooks(), program, secret, isClosed: !secret }),
    output: ({ context }) => context.receipts,
    on: {
      NOTE: {
        actions: [
          assign({ booked: ({ context, event }) => [...context.booked, event.name] }),
          emit(({ context, event }) => ({ type: 'booked', name: event.name, secret: context.secret })),
        ],
      },
      CLOSE: { actions: assign({ isClosed: true }) },
    },
    initial: 'next',
    states: {
      next: {
        always: [{ guard: ({ context }) => context.program.length === 0, target: 'ended' }, ...byKind],
      },
      pay: { invoke: { src: 'pay', input: state => nodeOf(state).name, onDone: afterPay } },
      each: {
        invoke: { src: 'payEach', input: state => itemsOf(nodeOf(state)), onDone: afterEach },
      },
      child: { invoke: { src: 'child', input: bodyOf, onDone: afterChild } },
      linked: {
        invoke: {
          src: 'linked',
          input: state => ({ key: nodeOf(state).name, input: bodyOf(state) }),
          onDone: afterChild,
        },
      },
      send: { entry: sendTo(account, noteOf), always: afterSend },
      sendByRef: { entry: assign(sendByRef), always: afterSend },
      action: { entry: { type: 'act', params: state => nodeOf(state).name }, always: toNext(() => ({})) },
      wait: {
        always: {
          guard: ({ context }) => context.isClosed || context.booked.length % 2 === 1,
          ...toNext(() => ({})),
        },
      },
      ended: { type: 'final' },
    },
  })
}

export const accountMachine = setup({
  types: { ...types, events: {} as Incoming | { type: 'NOISE' } },
}).createMachine({
  id: 'account',
  context: emptyBooks,
  on: {
    NOISE: { actions: assign({}) },
    NOTE: {
      actions: enqueueActions(({ context, event, enqueue }) => {
        enqueue.assign({ booked: [...context.booked, event.name] })
        enqueue.emit({ type: 'booked', name: event.name, secret: undefined })
      }),
    },
  },
})

export const voucherMachine = setup({ types: { context: {} as { blocks: number } } }).createMachine({
  id: 'voucher',
  context: { blocks: 0 },
  initial: 'usable',
  states: {
    usable: {
      initial: 'printed',
      states: { printed: { on: { SELL: 'sold' } }, sold: {}, last: { type: 'history' } },
      on: { BLOCK: 'blocked', REDEEM: 'redeemed' },
    },
    blocked: {
      entry: assign({ blocks: ({ context }) => context.blocks + 1 }),
      on: { UNBLOCK: 'usable.last' },
    },
    redeemed: { type: 'final' },
  },
})

export const editedAccountMachine = createMachine({
  ...accountMachine.config,
  context: { ...emptyBooks(), currency: 'EUR' },
  tags: 'open',
  on: { ...accountMachine.config.on, AUDIT: {} },
} as never) as unknown as typeof accountMachine

export const STORAGE_MS = 200

/** The edit gives it the field `step`, lets it pay its postage while it is packed, and lets a stored parcel expire. */
export function parcelMachine(outside: Outside, { isEdited }: Code): AnyStateMachine {
  const pay = activity((call: ActivityArguments<string>) =>
    outside.call(call.input, call.idempotencyKey, call),
  )
  const input = ({ context }: { context: { step: string } }) => context.step
  const paying = { invoke: { src: 'pay', input, onDone: { actions: assign({ isPaid: true }) } } }
  const config = {
    id: 'parcel',
    context: (start: { input: string }) => (isEdited ? { step: start.input } : {}),
    initial: 'packed',
    states: {
      packed: isEdited ? paying : {},
      sent: paying,
      stored: isEdited ? { after: { [STORAGE_MS]: 'delivered' } } : {},
      delivered: { type: 'final' },
    },
    on: { STORE: '.stored', DELIVER: '.delivered' },
  }
  return createMachine(config as never, { actors: { pay } })
}
