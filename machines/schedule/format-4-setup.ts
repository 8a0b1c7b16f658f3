/**
 * Types, actions and activities of the machine of format 4.
 */

import { isDeepStrictEqual } from 'node:util'
import { assign, setup } from 'xstate'
import { defined } from '../../actors/defined.js'
import { activity } from '../activity.js'
import { ATTEMPTS } from './activities.js'
import { backfillTicks, nextTickOf, type Pattern, type PlanRequest, plan, ticksOf } from './ticks.js'
import type {
  Backfill,
  BeginRequest,
  ScheduleContext,
  ScheduleEvent,
  SchedulePlan,
  ScheduleReach,
} from './types.js'

/** Further ticks are planned only while fewer than this wait to be started. */
const QUEUED_MAX = 1_000

type PlannedTicks = {
  readonly due: readonly number[]
  /** All ticks up to this time are handled by this plan. */
  readonly after: number
  readonly next?: number
}

const reading = activity<PlannedTicks, Omit<PlanRequest, 'until'> & { readonly now: number }>(
  async ({ input: { now, ...request } }) => {
    const period = plan({ ...request, until: now }).due
    const due = period === undefined ? [] : ticksOf(period, QUEUED_MAX)
    const after = due.length < QUEUED_MAX ? now : due.at(-1)!
    return { due, after, ...defined({ next: nextTickOf(request.pattern)(after) }) }
  },
  { retry: { attempts: ATTEMPTS } },
)
const listing = activity<readonly number[], { readonly pattern: Pattern } & Backfill>(
  async ({ input: { pattern, from, to } }) => backfillTicks({ pattern, after: from - 1, until: to }),
  { retry: { attempts: ATTEMPTS, nonRetryable: ['RangeError'] } },
)

export function scheduleSetup(reach: () => ScheduleReach) {
  return setup({
    types: {
      context: {} as ScheduleContext,
      events: {} as ScheduleEvent,
      input: {} as { readonly id: string; readonly plan: SchedulePlan },
    },
    actors: {
      plan: reading,
      list: listing,
      begin: activity<boolean, BeginRequest>(({ input }) => reach().begin(input), {
        retry: { attempts: ATTEMPTS, nonRetryable: ['InvalidEvent', 'StepFailed'] },
      }),
      ended: activity<boolean, { readonly type: string; readonly key: string }>(
        ({ input, signal }) => reach().ended(input, signal),
        { attemptMs: 2 * 3_600_000 },
      ),
    },
    actions: {
      set: assign({ plan: ({ event, context }) => (event.type === 'SET' ? event.plan : context.plan) }),
      fromNow: assign({ after: () => Date.now() }),
    },
    guards: {
      isOther: ({ context, event }) => event.type === 'SET' && !isDeepStrictEqual(event.plan, context.plan),
      isPaused: ({ context }) => context.paused !== undefined,
      hasRoom: ({ context }) => context.queue.length < QUEUED_MAX,
      hasTick: ({ context }) => context.queue.length > 0,
      waitsForLast: ({ context: { plan, last, queue } }) =>
        plan.overlap === 'queue' && last !== undefined && queue[0] !== undefined && !queue[0].isForced,
      hasBackfill: ({ context }) => context.backfills.length > 0,
    },
    delays: { nextTick: ({ context }) => Math.max(0, (context.next ?? 0) - Date.now()) },
  })
}

export type ScheduleSetup = ReturnType<typeof scheduleSetup>
