/** The activities through which a schedule of format 4 (legacy-machine.ts) starts actors and waits for them. */
import type { AnyActorLogic, Snapshot } from 'xstate'
import { PerdureError, TimeoutError } from '#actors/errors/errors.js'
import type { Address } from '#actors/model/address.js'
import type { ActorService } from '#runtime/core/handle/service.js'
import type { ActorHandle } from '#runtime/core/handle/types.js'
import { SCHEDULE_TYPE } from './schedule-actor.js'
import type { ScheduleAccess } from './types.js'

/** Timeout of one wait for an actor to end, after which the wait is repeated. */
const WAIT_MS = 3_600_000
/**
 * The actors whose last wait was answered at once, without waiting. That result lets the schedule make a step, in which
 * it can convert to format 5 and go on without this activity. Only a schedule that asks again really waits here.
 */
const endedAtOnce = new WeakMap<ActorService, Set<Address>>()

export function legacyAccess(
  service: ActorService,
  handleOf: (
    type: string,
    key: string,
  ) => Pick<ActorHandle<AnyActorLogic, unknown>, 'id' | 'start' | 'getSnapshot' | 'waitFor'>,
): Pick<ScheduleAccess, 'begin' | 'ended'> {
  return {
    async begin({ type, key, input, unlessActive }) {
      if (unlessActive !== undefined) {
        const before = await handleOf(type, unlessActive).getSnapshot()
        if (statusOf(before) === 'active') return false
      }
      try {
        // With an id, a repeated attempt does not reopen an actor that has ended meanwhile.
        await handleOf(type, key).start(input, { id: SCHEDULE_TYPE })
      } catch (error) {
        // The tick was started before, with an earlier input.
        if (!(error instanceof PerdureError) || !['IdConflict', 'AlreadyExists'].includes(error.code))
          throw error
      }
      return true
    },
    async ended({ type, key }, signal) {
      const handle = handleOf(type, key)
      if ((await handle.getSnapshot()) === undefined) return true
      // Calls for one actor alternate: the first returns false at once and notes the actor, and the second really
      // waits.
      const answered = endedAtOnce.get(service) ?? new Set()
      if (!answered.delete(handle.id)) {
        endedAtOnce.set(service, answered.add(handle.id))
        return false
      }
      try {
        await handle.waitFor(state => statusOf(state) !== 'active', { timeoutMs: WAIT_MS, signal })
        return true
      } catch (error) {
        if (error instanceof TimeoutError) return false
        throw error
      }
    },
  }
}

/** Snapshots of every logic have a status. */
function statusOf(state: unknown): Snapshot<unknown>['status'] | undefined {
  return (state as Snapshot<unknown> | undefined)?.status
}
