/** The definitions of all actor types, in the version that a deploy brings. */

import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  starts,
} from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import { echoAgent, echoMachine, helpdeskAgent, payingAgent, refundingAgent, voucherAgent } from './agent.ts'
import { auctionWorkflow } from './auction.ts'
import { claimOf } from './claim.ts'
import { couponOf } from './coupon.ts'
import { errandWorkflow } from './errand.ts'
import { billMachine, invoiceParts } from './invoice.ts'
import {
  accountMachine,
  editedAccountMachine,
  parcelMachine,
  shipmentMachine,
  voucherMachine,
} from './machines.ts'
import {
  activities,
  type Code,
  emptyBooks,
  type Input,
  type Receipts,
  type Settings,
  schemaAdding,
  types,
} from './parts.ts'
import { payroll } from './payroll.ts'
import { permitOf } from './permit.ts'
import { premiumOf } from './premium.ts'
import type { RootType } from './programs.ts'
import { leaseOf, renewalOf } from './renewal.ts'
import { seatOf } from './seat.ts'
import { tabMachine } from './tab.ts'
import { courierOf, tallyOf } from './tally.ts'
import { tripWorkflow } from './trip.ts'
import { follow, payForCallers, type Steps, serve } from './workflows.ts'

export type Definitions = Record<
  | RootType
  | 'job'
  | 'letter'
  | 'basket'
  | 'premium'
  | 'errand'
  | 'trip'
  | 'echo'
  | 'thinker'
  | 'refunder'
  | 'rewarder'
  | 'helpdesk'
  | 'teller'
  | 'charge'
  | 'tab'
  | 'tally'
  | 'courier'
  | 'quote'
  | 'voucher'
  | 'dossier'
  | 'invitation'
  | 'seat'
  | 'invoice'
  | 'bill'
  | 'parcel'
  | 'claim'
  | 'permit'
  | 'renewal'
  | 'lease'
  | 'coupon'
  | 'auction'
  | 'payroll',
  AnyDefinition
>

/** The workflows read `code.changes` whenever they run. */
export function definitions(outside: Outside, code: Code, settings: Settings): Definitions {
  const calls = activities(outside, settings)
  const run = (steps: unknown, input: Input) => follow(steps as Steps, input, code, settings, outside)
  const shared = { types, context: emptyBooks(), run }
  const child = defineWorkflow({ ...shared, type: 'part', actors: calls })
  const linked = starts<Receipts, Input>('job')
  const parts = { pay: calls.pay, payEach: calls.payEach, child: child.machine, linked }
  const machine = shipmentMachine(parts, outside, code)
  const agent = payingAgent(outside)
  const schemas = { events: { NOTE: schemaAdding({}) } }
  const kept = settings.hasRetention
  const unversioned = {
    echo: echoAgent(),
    thinker: echoMachine(),
    helpdesk: helpdeskAgent(outside),
    refunder: refundingAgent(outside),
    rewarder: voucherAgent(outside),
    auction: auctionWorkflow(),
    errand: errandWorkflow(outside),
    trip: tripWorkflow(outside),
  }

  function ofVersion(version: string, old?: Definitions): Definitions {
    const after = (type: keyof Definitions) => ({
      version,
      exportEvents: !code.isUnexported,
      ...(old && { previous: [old[type]] }),
    })
    const migrate = old && { migrate: ({ context }: { context: unknown }) => ({ context: context as never }) }
    return {
      order: defineWorkflow({
        ...shared,
        ...after('order'),
        type: 'order',
        schemas,
        actors: { ...calls, child, children: each(child, { concurrency: 2 }), machine, linked, agent },
      }),
      job: defineWorkflow({
        ...shared,
        ...after('job'),
        ...(kept && { retainMs: '1d' }),
        type: 'job',
        actors: { ...calls, child },
      }),
      wallet: defineWorkflow({
        ...shared,
        ...after('wallet'),
        ...(old && { upgradeAt: 'continueAsNew' }),
        type: 'wallet',
        actors: { pay: calls.pay },
        events: { NOTE: schemaAdding(old ? { currency: 'EUR' } : {}) },
        run: (steps: unknown, input: Input) => serve(steps as Steps, input, code, old !== undefined),
      }),
      ...unversioned,
      teller: defineWorkflow({
        ...shared,
        ...after('teller'),
        ...(old && { upgradeAt: 'continueAsNew' }),
        type: 'teller',
        create: () => ({ program: [] }),
        actors: { pay: calls.pay },
        run: (steps: unknown, _: Input) => payForCallers(steps as Steps),
      }),
      charge: chargeOf(after('charge')),
      quote: quoteOf(after('quote')),
      letter: letterOf({ ...after('letter'), ...(kept && { retainMs: 1 }) }),
      invoice: defineWorkflow({ ...after('invoice'), ...invoiceParts, type: 'invoice' }),
      bill: defineMachine({ ...after('bill'), ...migrate, machine: billMachine }),
      dossier: dossierOf(after('dossier'), code.version === 2),
      invitation: invitationOf(after('invitation')),
      seat: seatOf(after('seat')),
      tally: tallyOf(after('tally')),
      courier: courierOf(after('courier')),
      payroll: payroll(outside.bank, settings, after('payroll')),
      tab: tabOf({ ...after('tab'), ...migrate }),
      basket: basketOf(after('basket')),
      premium: premiumOf(after('premium'), code.isEdited === true),
      voucher: voucherOf({ ...after('voucher'), ...migrate }),
      parcel: defineMachine({ ...after('parcel'), ...migrate, machine: parcelMachine(outside, code) }),
      claim: claimOf({ ...after('claim'), ...migrate }, outside, code),
      permit: permitOf({ ...after('permit'), ...migrate }, code),
      renewal: renewalOf(after('renewal'), outside),
      coupon: couponOf(after('coupon')),
      lease: leaseOf(after('lease'), outside),
      shipment: defineMachine({ ...after('shipment'), ...migrate, machine, schemas }),
      account: defineMachine({
        ...after('account'),
        ...migrate,
        ...(kept && { keep: { entries: 3 } }),
        machine: code.isEdited ? editedAccountMachine : accountMachine,
        schemas,
        create: () => undefined,
        selectors: { count: ({ context }) => context.booked.length },
      }),
    }
  }

  const first = ofVersion('1')
  return code.version === 1 ? first : ofVersion('2', first)
}

interface Basket {
  items: string[]
  slots: { day: Temporal.PlainDate }[]
  selected?: object | undefined
}

/** `ADD` changes the context in place. `DROP` finds the selected slot by its identity. */
function basketOf(versioned: { version: string }) {
  const on = {
    ADD: (context: Basket) => void context.items.push('tea'),
    OFFER: (context: Basket, { day }: { day: Temporal.PlainDate }) => {
      const slots = [{ day }, { day: day.add({ days: 1 }) }]
      return { ...context, slots, selected: slots[0] }
    },
    DROP: (context: Basket) => ({
      ...context,
      slots: context.slots.filter(slot => slot !== context.selected),
    }),
  }
  const context: Basket = { items: [], slots: [] }
  return defineStore({ ...versioned, type: 'basket', store: { context, on } })
}

function voucherOf(versioned: { version: string }) {
  return defineMachine({ ...versioned, machine: voucherMachine, unhandled: 'record' })
}

function tabOf(versioned: { version: string }) {
  return defineMachine({
    ...versioned,
    machine: tabMachine,
    defer: ['NOTE', 'CLOSE'],
    doubleClickMs: 0,
    internalEvents: ['OPENED'],
    cancelEvent: { type: 'CLOSE' },
  })
}

/** Each version keeps the person's name in another field. */
function dossierOf(versioned: { version: string }, isIndexed: boolean) {
  const field = `name${versioned.version}`
  const nameIn = ({ context }: { context: Record<string, string> }) => context[field]
  return defineWorkflow({
    ...versioned,
    type: 'dossier',
    context: { [field]: '' },
    selectors: { person: nameIn },
    attributes: isIndexed ? snapshot => ({ person: nameIn(snapshot) }) : undefined,
    // biome-ignore lint/correctness/useYield: a dossier ends at once
    *run({ context }, person: string) {
      context[field] = person
    },
  })
}

function chargeOf(versioned: { version: string }) {
  const debit = activity(async () => 'not by a worker', { queue: 'cards', attemptMs: '1d', overallMs: '9d' })
  return defineWorkflow({
    ...versioned,
    type: 'charge',
    actors: { debit },
    *run({ debit }, input: unknown) {
      return yield* debit(input)
    },
  })
}

/** Its call never gets a result. */
function quoteOf(versioned: { version: string }) {
  return defineWorkflow({
    ...versioned,
    type: 'quote',
    emitChanges: true,
    actors: { price: activity(({ signal }) => new Promise(end => signal.addEventListener('abort', end))) },
    *run({ price }, input: unknown) {
      yield* price(input)
    },
  })
}

function letterOf(options: { version: string; retainMs?: number }) {
  return defineWorkflow({
    ...options,
    type: 'letter',
    types: { events: {} as { type: 'END' } },
    *run({ receive }, _: Blob) {
      yield* receive('END')
    },
  })
}

function invitationOf(versioned: { version: string }) {
  return defineWorkflow({
    ...versioned,
    type: 'invitation',
    types: {
      events: {} as { type: 'ACCEPT' },
      emitted: {} as { type: 'invited' | 'accepted'; token: string },
    },
    *run({ emit, receive }) {
      // biome-ignore lint/nursery/noJsRestrictedProperties: an actor's code gets recorded values
      const token = crypto.randomUUID()
      emit({ type: 'invited', token })
      yield* receive('ACCEPT')
      emit({ type: 'accepted', token })
    },
  })
}
