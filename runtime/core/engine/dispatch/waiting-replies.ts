/**
 * Replies that wait for the first state, at or after their command, that meets a condition (`Delivery.until`). The
 * sender gets one reply and none of the states between.
 *
 * If the wait ends without such a state, the reply has the state after the command; the sender then continues with
 * the history, so no state is missed. Invariant: waits are bounded in number, bytes and time, and in the commands
 * applied meanwhile. So the actor still remembers the command's id if the reply is lost and the command is repeated.
 */

import type { Limits } from '#actors/limits/limits.ts'
import { recordIdsMax } from '#actors/model/command-id.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { AppliedCommand, Delivery } from '#actors/ports/inbox.ts'
import { snapshotOf, withState } from '../step/actor-instance.ts'
import { matchesUntil } from '../step/until.ts'
import type { FollowedStep, Followers } from './followers.ts'

interface WaitingRepliesDeps {
  readonly followers: Pick<Followers, 'onStep' | 'onEnd'>
  readonly clock: Clock
  readonly limits: Limits
}

export class WaitingReplies {
  readonly #deps: WaitingRepliesDeps
  #count = 0
  #bytes = 0

  constructor(deps: WaitingRepliesDeps) {
    this.#deps = deps
  }

  /** Replies now, or once the state matches. Call it before subscribers are notified of any later step. */
  reply(delivery: Delivery, applied: AppliedCommand): void {
    // Keeps only these fields of the delivery: the whole object would keep the buffer of its network message in memory.
    const { until, command, bytes, respond } = delivery
    const matches = until === undefined ? undefined : matchesUntil(command.target, until)
    const { status } = applied.snapshot
    // The sender of a held event first waits for its step (runtime/core/handle/held-event.ts).
    if (matches === undefined || applied.held || matches(applied.snapshot) || status !== 'active')
      return respond({ ok: true, applied })
    const size = bytes + applied.state.length
    if (!this.#hasSpace(size)) return respond({ ok: true, applied })
    const { followers, clock, limits } = this.#deps
    this.#count++
    this.#bytes += size
    const end = (result: AppliedCommand) => {
      this.#count--
      this.#bytes -= size
      for (const stop of stops) stop()
      respond({ ok: true, applied: result })
    }
    const giveUp = () => end(applied)
    const onStep = ({ entry, instance }: FollowedStep) => {
      const { seq, version, at } = instance.record
      if (seq <= applied.seq) return
      const snapshot = snapshotOf(instance)
      // The wait is given up if the actor ends or a step fails. It is also given up after half as many steps as the
      // record remembers command ids, so that a repeat of this command is still recognized.
      if (matches(snapshot))
        end(withState({ ...applied, seq, version, at, logic: instance.binding.logic, snapshot }, instance))
      else if (
        snapshot.status !== 'active' ||
        entry.outcome === 'failed' ||
        seq - applied.seq >= recordIdsMax(limits) / 2
      )
        giveUp()
    }
    const stops = [
      followers.onStep(command.target, onStep),
      clock.after(limits.waitingRepliesMs, giveUp),
      followers.onEnd(giveUp),
    ]
  }

  #hasSpace(bytes: number): boolean {
    const { waitingRepliesMax, waitingRepliesBytesMax } = this.#deps.limits
    return this.#count < waitingRepliesMax && this.#bytes + bytes <= waitingRepliesBytesMax
  }
}
