/** A subscription that waits for its renewal, in the versions between which the tests of upgraded timers move it. */
import { type AnyStateMachine, assign, setup } from 'xstate'
import { type ActorDefinition, type AnyDefinition, activity, defineMachine } from '#runtime/index.ts'

export const DAY = 86_400_000

export interface Plan {
  readonly startedAt: number
  readonly renewsAt: number
  readonly period: 'month' | 'year'
  readonly days: number
  readonly chargedAt?: number
}

export type Subscription = ActorDefinition<AnyStateMachine>
type Delay = number | ((given: { context: Plan }) => number)

/** How a version waits: under a number, or under the name of a delay. */
export type Wait = number | readonly [name: string, delay: Delay]

export const untilDate: Delay = ({ context }) => context.renewsAt - Date.now()
export const forDays: Delay = ({ context }) => context.days * DAY

export interface VersionOptions {
  readonly type?: string
  readonly version?: string
  readonly previous?: readonly AnyDefinition[]
  readonly migrate?: (old: { context: Plan }) => {
    value?: string
    context: Plan
    reschedule?: readonly string[]
  }
}

/** The context that the subscription starts with says that it renews after 30 days. `CHANGE` sets fields of it. */
export function subscriptionWith(wait: Wait, options: VersionOptions = {}): Subscription {
  const [key, delays] = typeof wait === 'number' ? [wait, {}] : [wait[0], { [wait[0]]: wait[1] }]
  const after = { [key]: 'charging' }
  const machine = setup({ delays, actors: { charge: activity(async () => {}) } } as never).createMachine({
    id: 'subscription',
    context: ({ input }: { input?: Partial<Plan> }): Plan => ({
      startedAt: Date.now(),
      renewsAt: Date.now() + 30 * DAY,
      period: input?.period ?? 'month',
      days: 30,
    }),
    initial: 'active',
    on: { CHANGE: { actions: assign(({ event }) => event.fields) } },
    states: {
      active: { after },
      paused: { after },
      reentering: { always: 'active' },
      charging: { entry: assign({ chargedAt: () => Date.now() }), invoke: { src: 'charge', onDone: 'paid' } },
      paid: {},
    },
  } as never)
  return defineMachine({ version: '1', ...options, machine } as never) as Subscription
}

export function renewingOn(day: number): (plan: Plan) => Plan {
  return plan => ({ ...plan, renewsAt: plan.startedAt + day * DAY })
}

/**
 * Upgrades that format 12 carries out differently, and one that it does not (`unchanged`). Each has a type of its own.
 */
export function recordedUpgrades(): { readonly old: Subscription; readonly next: Subscription }[] {
  const upgrade = (type: string, from: Wait, to: Wait, reschedule: readonly string[] = []) => {
    const old = subscriptionWith(from, { type })
    const migrate = ({ context }: { context: Plan }) => ({
      context: { ...renewingOn(60)(context), days: 1 },
      reschedule,
    })
    return { old, next: subscriptionWith(to, { type, version: '2', previous: [old], migrate }) }
  }
  return [
    upgrade('dated', 30 * DAY, ['renewal', untilDate]),
    upgrade('renamed', ['renewal', forDays], ['term', forDays]),
    upgrade('rescheduled', ['renewal', untilDate], ['renewal', untilDate], ['renewal']),
    upgrade('unchanged', ['renewal', untilDate], ['due', untilDate]),
  ]
}
