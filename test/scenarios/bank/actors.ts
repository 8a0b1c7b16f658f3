/** The actors of the bank: those that book payments, and those that make them by each kind of message. */

import type * as XState from 'xstate'
import type * as Perdure from '#runtime/index.ts'

/** What differs between deploys. The actors read it as they run. */
export interface Build {
  /** A typo in the code that books a credit. */
  hasBug?: boolean
  /** Whether wallets know the event `tip`. */
  hasTips?: boolean
  /** An edit moves the `sends` of rentals, and a later one adds the missing `patched`. */
  move?: 'moved' | 'patched' | undefined
}

export interface World {
  /** The unit of all waits. */
  readonly tickMs: number
  isDown(service: Service): boolean
}

export type Service = 'archive' | 'carrier'
export type Receiver = 'wallet' | 'vault' | 'clerk' | 'jar' | 'escrow' | 'lane'
/** A store, a machine and a workflow that never end, and wait for the fix of a bug. */
export const RELIABLE: readonly Receiver[] = ['wallet', 'vault', 'clerk']
export const REFUNDS = 'refunds'

export interface Payment {
  readonly id: string
  readonly cents: number
  readonly from: 'payer' | 'sender' | 'till' | 'terminal' | 'rental' | 'burst' | 'client'
  readonly by: 'message' | 'ask' | 'child' | 'start' | 'undo' | 'retry' | 'early' | 'late'
  readonly to: Receiver
  readonly key: string
  readonly type: 'credit' | 'tip'
  readonly ticks: number
  readonly noteLength: number
  /** The payments of one series must arrive in order. */
  readonly series?: string
}

type Amount = { id: string; cents: number; note?: string; isBad?: boolean }
export type Credit = ({ type: 'credit' } & Amount) | ({ type: 'tip' } & Amount)
type PayLogic = XState.PromiseActorLogic<unknown, { key: string; event: Credit }>
export type Book = { book: [id: string, cents: number][] }

const version = '1'
const types = { events: {} as Credit }
const booked = ({ book }: Book, { id, cents }: Amount): Book => ({
  book: [...book, [id, cents]],
})
const eventOf = ({ type, id, cents, noteLength }: Payment): Credit => ({
  type,
  id,
  cents,
  note: 'x'.repeat(noteLength),
})
const messageOf = (payment: Payment) => ({ key: payment.key, event: eventOf(payment) })

/** Takes this build of Perdure or a release, each with its own copy of XState. */
export function bankOf(perdure: typeof Perdure, xstate: typeof XState, build: Build, world: World) {
  const {
    asks,
    calls,
    defineMachine,
    defineStore,
    defineWorkflow,
    ref,
    saga,
    sends,
    sleep,
    starts,
    step,
    undo,
  } = perdure
  const { assign, sendTo, setup } = xstate
  const { tickMs } = world
  const account = { version, create: () => undefined }
  const safeOf = (key: string) => ref<Credit>('safe', key)
  const receiverOf = ({ to, key }: Payment) => ref<Credit>(to, key)

  function passesTypo(): boolean {
    return !build.hasBug || (build as unknown as { rules: { pass: boolean } }).rules.pass
  }

  function accounts() {
    const context: Book = { book: [] }
    const selectors = { count: (snapshot: { context: Book }) => snapshot.context.book.length }
    const credit: typeof booked = (book, event) => (passesTypo() ? booked(book, event) : book)
    const on = build.hasTips ? { credit, tip: credit } : { credit }
    const machine = setup({ types: { ...types, context } }).createMachine({
      context,
      on: { credit: { guard: passesTypo, actions: assign(now => booked(now.context, now.event)) } },
    })
    return {
      wallet: defineStore({
        ...account,
        type: 'wallet',
        onBug: 'wait',
        selectors,
        store: { context, on: on as { credit: typeof credit } },
      }),
      vault: defineMachine({ ...account, type: 'vault', onBug: 'wait', selectors, machine }),
      jar: defineStore({ ...account, type: 'jar', selectors, store: { context, on: { credit } } }),
      safe: defineStore({ ...account, type: 'safe', store: { context, on: { credit: booked } } }),
    }
  }

  /** They put what they receive into a safe. */
  function receivingWorkflows() {
    const archive = () => {
      if (world.isDown('archive')) throw new Error('status 503')
      return 'x'.repeat(3_000)
    }
    const clerk = defineWorkflow({
      ...account,
      type: 'clerk',
      types,
      *run({ receive, reply, sendTo, continueAsNew, key }) {
        const credits: Credit[] = [yield* receive('credit')]
        while (credits.length < 40) {
          const next = yield* receive('credit', { timeoutMs: 0 })
          if (!next) break
          credits.push(next)
        }
        yield* step('archive', archive, { retry: { initialMs: tickMs, maxMs: 2 * tickMs } })
        for (const credit of credits) {
          sendTo(safeOf(`clerk-${key}`), { ...credit, note: '' })
          reply(credit, true)
        }
        yield* continueAsNew(undefined)
      },
    })
    const escrow = defineWorkflow({
      ...account,
      type: 'escrow',
      types,
      *run({ receive, reply, sendTo }) {
        for (;;) {
          const credit = yield* receive('credit', { timeoutMs: tickMs })
          // What comes during this sleep is never received.
          if (!credit) return yield* sleep(2 * tickMs)
          sendTo(safeOf('escrow'), credit)
          reply(credit, true)
        }
      },
    })
    const lane = defineWorkflow({
      type: 'lane',
      version,
      reopen: 'ended',
      types,
      *run({ receive, sendTo }, _: object) {
        for (
          let job: Credit | undefined = yield* receive('credit');
          job;
          job = yield* receive('credit', { timeoutMs: 0 })
        ) {
          yield* sleep(tickMs / 4)
          if (job.isBad) yield* step('check', () => Promise.reject(new perdure.NonRetryableError('refused')))
          if (job.cents > 0) sendTo(safeOf('lane'), job)
        }
      },
    })
    return { clerk, escrow, lane }
  }

  /** They use `sendTo`, `asks` and `calls`, and refund a payment whose ask has failed. */
  function payers() {
    const askOf = (type: Receiver) => asks<Credit, number>(type, 'count')
    const payer = defineWorkflow({
      type: 'payer',
      version,
      actors: {
        wallet: askOf('wallet'),
        vault: askOf('vault'),
        jar: askOf('jar'),
        clerk: calls<Credit, boolean>('clerk'),
        escrow: calls<Credit, boolean>('escrow'),
      },
      *run(tools, payment: Payment) {
        if (payment.ticks > 0) yield* sleep(payment.ticks * tickMs)
        if (payment.by === 'message' || payment.to === 'lane')
          return tools.sendTo(receiverOf(payment), eventOf(payment))
        try {
          yield* tools[payment.to](messageOf(payment))
        } catch {
          tools.sendTo(safeOf(REFUNDS), eventOf(payment))
        }
      },
    })
    const burst = defineWorkflow({
      type: 'burst',
      version,
      *run(tools, payments: Payment[]) {
        for (const [index, payment] of payments.entries()) {
          tools.sendTo(receiverOf(payment), eventOf(payment))
          if (index % 60 === 59) yield* sleep(tickMs / 2)
        }
      },
    })
    return { payer, burst, till: machineOf('till', askOf('wallet')) }
  }

  /** Pays by invoking that logic, or by a delayed `sendTo`. */
  function machineOf(type: string, pay: XState.AnyActorLogic) {
    const machine = setup({
      types: { context: {} as { payment: Payment }, input: {} as Payment },
      actors: { pay: pay as PayLogic },
    }).createMachine({
      context: ({ input }) => ({ payment: input }),
      initial: 'new',
      states: {
        new: {
          always: [
            { guard: ({ context }) => context.payment.by === 'late', target: 'sending' },
            { target: 'paying' },
          ],
        },
        sending: {
          entry: sendTo(
            ({ context }) => receiverOf(context.payment),
            ({ context }) => eventOf(context.payment),
            { delay: tickMs },
          ),
          after: { [2 * tickMs]: 'over' },
        },
        paying: {
          invoke: {
            src: 'pay',
            input: ({ context }) => messageOf(context.payment),
            onDone: 'over',
            onError: {
              target: 'over',
              actions: sendTo(safeOf(REFUNDS), ({ context }) => eventOf(context.payment)),
            },
          },
        },
        over: { type: 'final' },
      },
    })
    return defineMachine({ type, version, machine })
  }

  function ship(): void {
    if (world.isDown('carrier')) throw new perdure.NonRetryableError('no such address')
  }

  /** They use `sends`. */
  function senders() {
    const to = (type: Receiver) => sends<Credit>(type)
    const actors = {
      wallet: to('wallet'),
      vault: to('vault'),
      jar: to('jar'),
      clerk: to('clerk'),
      escrow: to('escrow'),
      lane: to('lane'),
    }
    const courier = defineWorkflow({
      type: 'courier',
      version,
      actors,
      *run(tools, payment: Payment) {
        yield* tools[payment.to](messageOf(payment))
      },
    })
    const sender = defineWorkflow({
      type: 'sender',
      version,
      actors: { ...actors, courier, start: starts(courier) },
      *run(tools, payment: Payment) {
        const pay = () => tools[payment.to](messageOf(payment))
        if (payment.ticks > 0) yield* sleep(payment.ticks * tickMs)
        if (payment.by === 'child') return yield* tools.courier(payment)
        if (payment.by === 'start') return yield* tools.start({ key: payment.id, input: payment })
        if (payment.by !== 'undo') {
          yield* pay()
          if (payment.by === 'retry') yield* step('ship', ship)
          return
        }
        try {
          yield* saga(function* () {
            yield* undo(pay)
            yield* sleep(tickMs)
            throw new Error('sold out')
          })
        } catch {}
      },
    })
    const rental = defineWorkflow({
      type: 'rental',
      version,
      actors,
      *run({ wallet, patched }, payment: Payment) {
        const isMoved = build.move === 'moved' || (build.move === 'patched' && patched('move'))
        const paysFirst = (payment.by === 'early') !== isMoved
        if (paysFirst) yield* wallet(messageOf(payment))
        yield* sleep((1 + 3 * payment.ticks) * tickMs)
        if (!paysFirst) yield* wallet(messageOf(payment))
      },
    })
    return { courier, sender, rental, terminal: machineOf('terminal', actors.wallet) }
  }

  return { ...accounts(), ...receivingWorkflows(), ...payers(), ...senders() }
}

export type Bank = ReturnType<typeof bankOf>
