/**
 * What schedules, batches and consumer groups do while their runtime is paused.
 *
 * While the runtime is paused, a batch that was started before the pause waits. A batch that is started during the
 * pause runs.
 */

import { typeOf } from '#actors/model/address.ts'
import { type PauseRules, snapshotOf } from '#runtime/core/engine/index.ts'
import { BATCH_TYPE } from './batches/batch-workflow.ts'
import { GROUP_TYPE } from './consumer-groups/group-actor.ts'
import type { GroupState } from './consumer-groups/group-state.ts'
import { statesOfGroups } from './consumer-groups/unread-events.ts'
import { SCHEDULE_TYPE } from './schedules/schedule-actor.ts'

/**
 * The activities of a schedule that may run during a pause. They only read the calendar and start nothing. Programs
 * call `schedule()` at their start, and that call waits for them. The last two are those of legacy-machine.ts.
 */
const CALENDAR_ACTIVITIES: ReadonlySet<string> = new Set(['planTicks', 'countTicks', 'plan', 'list'])

export const pauseRules: PauseRules = {
  /**
   * A batch that was started during the pause may run, as an operator's tool. An earlier one may be why it was paused.
   */
  mayRun({ address, incarnation }, src, position) {
    const type = typeOf(address)
    // `incarnation` is the position at which the batch was started, and `position` the one at which the pause began.
    return type === BATCH_TYPE
      ? incarnation > position
      : type === SCHEDULE_TYPE && CALENDAR_ACTIVITIES.has(src)
  },

  /**
   * Refuses a consumer's `SYNC`, unless the consumer holds leases or a claim, and asks for no new leases. After a
   * refusal, a consumer sends such a `SYNC` to renew its leases and report its results.
   */
  refuses(command, read) {
    if (command.kind !== 'message' || typeOf(command.target) !== GROUP_TYPE) return false
    const { type, consumer, concurrency } = command.event
    const group = type === 'SYNC' && consumer !== undefined ? read(command.target) : undefined
    if (group === undefined) return false
    const { leases, claims = [] } = snapshotOf(group).context as GroupState
    return concurrency !== 0 || ![...leases, ...claims].some(held => held.consumer === consumer)
  },

  /** Counts the claims too, since handlers may run under them. A local consumer releases its claim in a pause. */
  leases({ journal, bindings, clock }) {
    return statesOfGroups({ journal, bindings })
      .flatMap(({ leases, claims = [] }) => [...leases, ...claims])
      .filter(({ expiresAt }) => expiresAt > clock.now()).length
  },
}
