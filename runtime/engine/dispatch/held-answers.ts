/**
 * Replies that wait for the first state, at or after their command, that meets a condition (`Delivery.until`). The sender
 * gets one reply and none of the states between.
 *
 * If the wait ends without such a state, the reply holds the state after the command; the sender then continues with the
 * history, so no state is missed. Invariant: waits are bounded in number, bytes and time, and in the commands applied
 * meanwhile. So the actor still remembers the command's id if the reply is lost and the command is repeated.
 */
import type { Clock } from '../../../actors/clock.js'
import type { AppliedCommand, Delivery } from '../../../actors/inbox.js'
import type { Limits } from '../../../actors/limits.js'
import { ListenerList } from '../../../actors/listener-list.js'
import { snapshotOf } from '../step/actor-instance.js'
import { matchesUntil } from '../until.js'
import type { FollowedStep, Followers } from './followers.js'

export interface HeldAnswersDeps {
  readonly followers: Pick<Followers, 'onStep' | 'onEnd'>
  readonly clock: Clock
  readonly limits: Limits
}

export class HeldAnswers {
  readonly #deps: HeldAnswersDeps
  readonly #waits = new ListenerList<() => void>()
  #held = 0
  #bytes = 0

  constructor(deps: HeldAnswersDeps) {
    this.#deps = deps
    deps.followers.onEnd(() => {
      for (const giveUp of this.#waits.all()) giveUp()
    })
  }

  /** Replies now or later. Subscribers must be notified of commits after `applied` only after this call. */
  answer(delivery: Delivery, applied: AppliedCommand): void {
    // Keeps only these fields of the delivery: the whole object would keep the buffer of its network message in memory.
    const { until, command, bytes, settle } = delivery
    const fits = until === undefined ? undefined : matchesUntil(command.target, until)
    const size = bytes + applied.state.length
    const { status } = applied.snapshot
    if (fits === undefined || fits(applied.snapshot) || status !== 'active' || !this.#hasRoom(size))
      return settle({ ok: true, applied })
    const { followers, clock, limits } = this.#deps
    this.#held++
    this.#bytes += size
    const end = (answer: AppliedCommand) => {
      this.#held--
      this.#bytes -= size
      for (const stop of stops) stop()
      settle({ ok: true, applied: answer })
    }
    const giveUp = () => end(applied)
    const hear = ({ entry, instance }: FollowedStep) => {
      const { seq, version, at, state } = instance.record
      if (seq <= applied.seq) return
      const snapshot = snapshotOf(instance)
      if (fits(snapshot))
        end({ ...applied, seq, version, at, state, logic: instance.binding.logic, snapshot })
      else if (
        snapshot.status !== 'active' ||
        entry.outcome === 'failed' ||
        seq - applied.seq >= limits.recentCommandsMax / 2
      )
        giveUp()
    }
    const stops = [
      followers.onStep(command.target, hear),
      clock.after(limits.untilHeldMs, giveUp),
      this.#waits.add(giveUp),
    ]
  }

  #hasRoom(bytes: number): boolean {
    const { untilHeldMax, untilHeldBytesMax } = this.#deps.limits
    return this.#held < untilHeldMax && this.#bytes + bytes <= untilHeldBytesMax
  }
}
