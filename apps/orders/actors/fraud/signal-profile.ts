/**
 * The profile of one value of a signal, under the key `<name>.<keyed hash>`. Orders ask it, and chargebacks for fraud
 * are reported to it. It is a machine and not a store, so that an idle one can end and be deleted.
 */
import { defineMachine } from 'perdure'
import { assign, setup } from 'xstate'
import {
  activeMark,
  addMark,
  type Marked,
  type MarkRequest,
  markAfter,
  markAttributes,
  markSchemas,
} from './marks.ts'
import { afterReport, type FraudReport } from './risk-profile.ts'
import {
  afterUse,
  emptySignal,
  idleMs,
  mergeSignals,
  type SignalProfile,
  type SignalUse,
  signalFeatures,
  signalProfileType,
} from './signal-features.ts'

type Context = SignalProfile &
  Marked & {
    /** When its last event arrived. The counts have the shop's times, which may be long past. */
    readonly usedAt: number
    /** From the shop's file. Absent until the first import, so that stored profiles replay to the same state. */
    readonly imported?: SignalProfile
  }

/** Replaces the imported part. */
export interface SignalImport {
  readonly type: 'IMPORT'
  readonly imported: SignalProfile
}

type MarkEvent = ({ readonly type: 'MARK' } & MarkRequest) | { readonly type: 'UNMARK' }

const unused: Context = { ...emptySignal, usedAt: 0 }

const isIdle = ({ context }: { context: Context }): boolean =>
  Date.now() - context.usedAt >= idleMs && !activeMark(context, Date.now())

/**
 * The delay until the profile may expire. A mark keeps it alive, but the delay is at most `idleMs`, since the mark may
 * be removed before its expiry.
 */
function untilIdle({ context: { usedAt, mark } }: { context: Context }): number {
  // A new profile enters `counting` before it handles its first event, so `usedAt` is still 0.
  const unusedMs = usedAt === 0 ? idleMs : usedAt + idleMs - Date.now()
  return mark ? Math.max(unusedMs, Math.min(idleMs, mark.until - Date.now())) : unusedMs
}

const machine = setup({
  types: { context: {} as Context, events: {} as SignalUse | FraudReport | SignalImport | MarkEvent },
  delays: { untilIdle },
}).createMachine({
  id: signalProfileType,
  context: unused,
  initial: 'counting',
  states: {
    counting: {
      on: {
        PURCHASE: {
          actions: assign(({ context, event }) => ({ ...afterUse(context, event), usedAt: Date.now() })),
        },
        CHARGEBACK: {
          actions: assign(({ context, event }) => ({ ...afterReport(context, event), usedAt: Date.now() })),
        },
        IMPORT: { actions: assign(({ event }) => ({ imported: event.imported, usedAt: Date.now() })) },
        MARK: {
          actions: assign(({ context, event }) => ({ mark: markAfter(context, event), usedAt: Date.now() })),
        },
        UNMARK: { actions: assign({ mark: undefined }) },
      },
      // An order does not restart the timer, since that would cost a write. If the profile is not idle when the timer
      // fires, the state is entered again, which sets the timer for the remaining time.
      after: {
        untilIdle: [
          { guard: isIdle, target: 'expired' },
          { target: 'counting', reenter: true },
        ],
      },
    },
    // Until it is deleted, an ask is answered from this state.
    expired: {
      type: 'final',
      // Forget all counts. `imported` is cleared only if it is there, so that other stored profiles replay unchanged.
      entry: assign(({ context }) => (context.imported ? { ...unused, imported: undefined } : unused)),
    },
  },
})

export const signalProfileOptions = {
  machine,
  version: '1',
  create: () => undefined,
  // An expired profile is deleted as soon as `rememberIdsMs` allows, and a later order starts a new one under its key.
  reopen: 'ended',
  retainMs: 0,
  rememberIdsMs: '1m',
  // Limits the history. With `ms` alone, each pass that prunes histories would have to read every profile.
  keep: { entries: 32, ms: '7d' },
  onBug: 'wait',
  exportEvents: false,
  schemas: { events: markSchemas },
  attributes: ({ context }: { readonly context: Context }) => markAttributes(context),
  selectors: {
    features: ({ context }: { readonly context: Context }, now: number) =>
      addMark(
        signalFeatures(context.imported ? mergeSignals(context, context.imported) : context),
        context,
        now,
      ),
  },
} as const

export const signalProfile = defineMachine(signalProfileOptions)
