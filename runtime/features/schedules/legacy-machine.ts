/**
 * The machine that steps a schedule in format 4 (schedule-actor.ts). Its steps must not change: stored entries are replayed by it.
 */

import { isDeepStrictEqual } from 'node:util'
import { assign, not, setup, stateIn } from 'xstate'
import { activity } from '#machines/invoke/activity.ts'
import { ATTEMPTS, tickOf } from './activities.ts'
import type { Pattern, PlanRequest } from './ticks.ts'
import type {
  Backfill,
  BeginRequest,
  ScheduleAccess,
  ScheduleContext,
  ScheduleEvent,
  SchedulePlan,
  Tick,
} from './types.ts'

export function format4Machine(access: () => ScheduleAccess) {
  const parts = scheduleSetup(access)
  return parts.createMachine({
    id: 'schedule',
    type: 'parallel',
    context: ({ input: { id, plan } }) => ({
      id,
      plan,
      after: Date.now(),
      queue: [],
      backfills: [],
      started: 0,
      skipped: 0,
      failed: 0,
    }),
    on: {
      TRIGGER: {
        guard: not(stateIn({ clock: 'removed' })),
        actions: assign(({ context, self }) => {
          const tick = { ...tickOf(context.id, Date.now()), isForced: true as const }
          // The tick that is being started must stay first: its result removes the first.
          const place = self.getSnapshot().matches({ starts: 'starting' }) ? 1 : 0
          return { queue: context.queue.toSpliced(place, 0, tick), triggered: tick.key }
        }),
      },
      BACKFILL: {
        guard: not(stateIn({ clock: 'removed' })),
        actions: assign({
          backfills: ({ context, event: { id, from, to } }) => [...context.backfills, { id, from, to }],
        }),
      },
    },
    states: {
      clock: clock(parts),
      starts: starts(parts),
      backfills: backfills(parts),
    },
  })
}

/** Waits for the next tick, unless it is paused or removed. */
function clock(parts: ScheduleSetup) {
  return parts.createStateConfig({
    initial: 'planning',
    on: {
      SET: [
        // A paused schedule only stores the plan. Otherwise a changed plan counts from now on, and the same plan
        // changes nothing.
        { guard: 'isPaused', actions: 'set' },
        { guard: 'isOther', target: '.planning', actions: ['set', 'fromNow'] },
      ],
      PAUSE: {
        target: '.paused',
        actions: assign({ paused: ({ event }) => event.reason, next: undefined }),
      },
      REMOVE: { target: '.removed', actions: assign({ next: undefined, queue: [], backfills: [] }) },
    },
    states: {
      planning: {
        invoke: {
          src: 'plan',
          input: ({ context: { plan, after } }) => {
            const { pattern, missed } = plan
            return { pattern, missed, after, now: Date.now() }
          },
          onDone: {
            target: 'waiting',
            actions: assign(({ context, event: { output } }) => ({
              after: output.after,
              next: output.next,
              queue: [...context.queue, ...output.due.map(at => tickOf(context.id, at))],
            })),
          },
          onError: {
            target: 'stuck',
            actions: assign({ failure: ({ event }) => messageOf(event.error), next: undefined }),
          },
        },
      },
      waiting: {
        always: { guard: ({ context }) => context.next === undefined, target: 'over' },
        after: { nextTick: 'due' },
      },
      due: { always: { guard: 'hasSpace', target: 'planning' } },
      paused: {
        on: {
          RESUME: { target: 'planning', actions: ['fromNow', assign({ paused: undefined })] },
        },
      },
      /** The pattern has no further ticks. */
      over: {},
      /** The pattern cannot be evaluated by this runtime; waits until it is replaced. */
      stuck: {},
      removed: {
        on: {
          SET: { target: 'planning', actions: ['set', 'fromNow', assign({ paused: undefined })] },
          // This empty transition keeps the `PAUSE` of the parent state from reviving a removed schedule.
          PAUSE: {},
        },
      },
    },
  })
}

/** Starts the queued ticks, one after the other. */
function starts(parts: ScheduleSetup) {
  return parts.createStateConfig({
    initial: 'idle',
    states: {
      idle: {
        always: [
          { guard: 'waitsForLast', target: 'waitingForLast' },
          { guard: 'hasTick', target: 'starting' },
        ],
      },
      waitingForLast: {
        always: { guard: not('waitsForLast'), target: 'idle' },
        invoke: {
          src: 'ended',
          input: ({ context }) => ({ type: context.plan.type, key: context.last! }),
          onDone: [
            {
              // The output is false if the wait was over before the actor ended. `idle` then begins another wait.
              guard: ({ context, event }) => event.output && context.queue.length > 0,
              target: 'starting',
            },
            { target: 'idle' },
          ],
          onError: [{ guard: 'hasTick', target: 'starting' }, { target: 'idle' }],
        },
      },
      starting: {
        invoke: {
          src: 'begin',
          input: ({ context: { plan, queue, last } }) => beginning(plan, queue[0], last),
          onDone: {
            target: 'idle',
            actions: assign(({ context, event }) => {
              const [tick, ...queue] = context.queue
              // The output is false if the tick was skipped because the last actor is still active.
              return event.output
                ? {
                    queue,
                    started: context.started + 1,
                    ...(tick === undefined ? {} : { last: tick.key }),
                  }
                : { queue, skipped: context.skipped + 1 }
            }),
          },
          onError: {
            target: 'idle',
            actions: assign(({ context, event }) => ({
              queue: context.queue.slice(1),
              failed: context.failed + 1,
              failure: messageOf(event.error),
            })),
          },
        },
      },
    },
  })
}

/** Lists the ticks of a past period. */
function backfills(parts: ScheduleSetup) {
  return parts.createStateConfig({
    initial: 'idle',
    states: {
      idle: { always: { guard: 'hasBackfill', target: 'listing' } },
      listing: {
        invoke: {
          src: 'list',
          input: ({ context: { plan, backfills } }) => {
            const period = backfills[0]!
            // A future tick would use up its key, and start nothing when it is due.
            return { pattern: plan.pattern, ...period, to: Math.min(period.to, Date.now()) }
          },
          onDone: {
            target: 'idle',
            actions: assign(({ context, event: { output } }) => {
              const [done, ...backfills] = context.backfills
              // The ticks of a backfill are never skipped. They wait for each other with `queue`, and otherwise start
              // regardless.
              const isForced = context.plan.overlap === 'queue' ? {} : { isForced: true as const }
              const ticks = output.map(at => ({ ...tickOf(context.id, at), ...isForced }))
              return {
                backfills,
                queue: [...context.queue, ...ticks],
                backfilled: { id: done!.id, ticks: ticks.length },
              }
            }),
          },
          onError: {
            target: 'idle',
            actions: assign(({ context, event }) => {
              const [done, ...backfills] = context.backfills
              return { backfills, backfilled: { id: done!.id, error: messageOf(event.error) } }
            }),
          },
        },
      },
    },
  })
}

function beginning(
  { type, input, overlap }: SchedulePlan,
  tick: Tick | undefined,
  last: string | undefined,
): BeginRequest {
  const { at = 0, key = '', isForced } = tick ?? {}
  // The tick is skipped only if the activity finds the last actor still active.
  const isSkipped = overlap === 'skip' && !isForced && last !== undefined
  return { type, key, input: { ...input, at }, ...(isSkipped ? { unlessActive: last } : {}) }
}

function messageOf(error: unknown): string {
  return String((error as { message?: unknown } | undefined)?.message ?? error)
}

/** Further ticks are planned only while fewer than this wait to be started. */
const QUEUED_MAX = 1_000

type PlannedTicks = {
  readonly due: readonly number[]
  /** All ticks up to this time are handled by this plan. */
  readonly after: number
  readonly next?: number
}

/**
 * The function of the activities that only read. A replay takes their results from the history. A live step ignores
 * such a result, and converts the state (legacy-state.ts). So the function only has to end, which causes that step.
 */
const endAtOnce = async () => undefined as never

function scheduleSetup(access: () => ScheduleAccess) {
  return setup({
    types: {
      context: {} as ScheduleContext,
      events: {} as ScheduleEvent,
      input: {} as { readonly id: string; readonly plan: SchedulePlan },
    },
    actors: {
      plan: activity<PlannedTicks, Omit<PlanRequest, 'until'> & { readonly now: number }>(endAtOnce, {
        retry: { attempts: ATTEMPTS },
      }),
      list: activity<readonly number[], { readonly pattern: Pattern } & Backfill>(endAtOnce, {
        retry: { attempts: ATTEMPTS, nonRetryable: ['RangeError'] },
      }),
      begin: activity<boolean, BeginRequest>(({ input }) => access().begin(input), {
        retry: { attempts: ATTEMPTS, nonRetryable: ['InvalidEvent', 'StepFailed'] },
      }),
      ended: activity<boolean, { readonly type: string; readonly key: string }>(endAtOnce, {
        attemptMs: 2 * 3_600_000,
      }),
    },
    actions: {
      set: assign({ plan: ({ event, context }) => (event.type === 'SET' ? event.plan : context.plan) }),
      fromNow: assign({ after: () => Date.now() }),
    },
    guards: {
      isOther: ({ context, event }) => event.type === 'SET' && !isDeepStrictEqual(event.plan, context.plan),
      isPaused: ({ context }) => context.paused !== undefined,
      hasSpace: ({ context }) => context.queue.length < QUEUED_MAX,
      hasTick: ({ context }) => context.queue.length > 0,
      waitsForLast: ({ context: { plan, last, queue } }) =>
        plan.overlap === 'queue' && last !== undefined && queue[0] !== undefined && !queue[0].isForced,
      hasBackfill: ({ context }) => context.backfills.length > 0,
    },
    delays: { nextTick: ({ context }) => Math.max(0, (context.next ?? 0) - Date.now()) },
  })
}

export type ScheduleSetup = ReturnType<typeof scheduleSetup>
