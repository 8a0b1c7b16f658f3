/**
 * The machine of a schedule: it waits for the next tick of its pattern and starts an actor at each tick.
 */

import { assign, not, stateIn } from 'xstate'
import { behaviour } from '../../actors/definition.js'
import { defineActor } from '../define-actor.js'
import { type ScheduleSetup, scheduleSchemas, scheduleSetup } from './schedule-setup.js'
import type { BeginRequest, SchedulePlan, ScheduleReach, Tick } from './types.js'

/** Has a prefix, so that no user's type gets this name by accident. */
export const SCHEDULE_TYPE = 'perdure:schedule'

/**
 * What journals have stored for version 1. It stays the same while changes keep all stored states valid; any other change needs a new
 * version.
 */
const FINGERPRINT = '4c3349a23c96da5af51e268f8aa7b96d'

export function scheduleActor(reach: () => ScheduleReach) {
  const parts = scheduleSetup(reach)
  const machine = parts.createMachine({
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
  const definition = defineActor({ type: SCHEDULE_TYPE, machine, version: '1', schemas: scheduleSchemas })
  return {
    ...definition,
    [behaviour]: { ...definition[behaviour], fingerprint: FINGERPRINT },
  } as typeof definition
}

export type ScheduleActor = ReturnType<typeof scheduleActor>

/** Waits for the next tick, unless it is paused or removed. */
function clock(parts: ScheduleSetup) {
  return parts.createStateConfig({
    initial: 'planning',
    on: {
      SET: [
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
      due: { always: { guard: 'hasRoom', target: 'planning' } },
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

/**
 * A tick always has the same key, so that repeated attempts start only one actor. The key contains no dot, which an address
 * would encode.
 */
function tickOf(id: string, at: number): Tick {
  const time = new Date(at).toISOString().replace('.000Z', 'Z').replace('.', ':')
  return { at, key: `${id}-${time}` }
}

function beginning(
  { type, input, overlap }: SchedulePlan,
  tick: Tick | undefined,
  last: string | undefined,
): BeginRequest {
  const { at = 0, key = '', isForced } = tick ?? {}
  const isSkipped = overlap === 'skip' && !isForced && last !== undefined
  return { type, key, input: { ...input, at }, ...(isSkipped ? { unlessActive: last } : {}) }
}

function messageOf(error: unknown): string {
  return String((error as { message?: unknown } | undefined)?.message ?? error)
}
