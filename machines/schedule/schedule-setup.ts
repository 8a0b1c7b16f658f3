/**
 * Types, actions and activities of the schedule machine. Everything that reads a calendar or other actors is an activity,
 * so that a step depends only on recorded values.
 */

import { isDeepStrictEqual } from 'node:util'
import { assign, setup } from 'xstate'
import {
  asSchema,
  type Check,
  hasFields,
  isNumber,
  isObject,
  isOneOf,
  isText,
} from '../../actors/field-checks.js'
import { activity } from '../activity.js'
import { assertPattern, type Pattern, type Planned, type PlanRequest, plan, ticksOf } from './ticks.js'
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
/** Each crash uses up an attempt, and a tick is lost with the last. */
const ATTEMPTS = 20

const reading = activity<Planned, PlanRequest>(async ({ input }) => plan(input), {
  retry: { attempts: ATTEMPTS },
})
const listing = activity<readonly number[], { readonly pattern: Pattern } & Backfill>(
  async ({ input }) => ticksOf(input.pattern, input.from, input.to),
  { retry: { attempts: ATTEMPTS, nonRetryable: ['RangeError'] } },
)

const isPattern: Check = pattern => {
  try {
    return hasFields({ cron: isText, timeZone: isText })(pattern) ?? void assertPattern(pattern as Pattern)
  } catch (error) {
    return (error as Error).message
  }
}

const isPlan = hasFields({
  pattern: isPattern,
  type: isText,
  input: isObject,
  missed: isOneOf('last', 'all', 'skip'),
  overlap: isOneOf('skip', 'queue', 'allow'),
})

export const scheduleSchemas = {
  input: asSchema<{ readonly id: string; readonly plan: SchedulePlan }>(
    hasFields({ id: isText, plan: isPlan }),
  ),
  events: {
    SET: asSchema(hasFields({ type: isText, plan: isPlan })),
    PAUSE: asSchema(hasFields({ type: isText, reason: isText })),
    BACKFILL: asSchema(hasFields({ type: isText, id: isText, from: isNumber, to: isNumber })),
  },
}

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
