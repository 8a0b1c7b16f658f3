/** Reads whether a machine is busy, and whether an event must wait for it (deferred-events.ts). */

import { copyKnown } from '#actors/codec/codec.ts'
import type { ActorEvent, Command } from '#actors/model/command.ts'
import type { ActorSnapshot } from '#actors/model/logic.ts'
import { timerIn } from '#actors/model/record.ts'
import { itemIn } from '#actors/util/shared-list.ts'
import {
  type BusyMachine,
  findBusy,
  isReservedType,
  listsEvent,
  runDeterministically,
} from '#machines/index.ts'
import { type ActorInstance, copiedSnapshot, snapshotOf } from '../actor-instance.ts'
import { cancelReasonOf } from '../apply-operation.ts'
import { seedOf } from '../draft.ts'

/**
 * Describes the machine if it is busy for that type of event, and returns undefined otherwise. A machine is busy in a
 * state that has the tag `defer`, or whose `invoke` still runs. `findBusy` has the exceptions, such as an `invoke` of
 * the root.
 */
export function busyFor(type: string, actor: ActorInstance): BusyMachine | undefined {
  const { status, invocations, children } = actor.record
  if (status !== 'active') return undefined
  const isRunning = (id: string): boolean => (itemIn(invocations, id) ?? itemIn(children, id)) !== undefined
  return findBusy(actor.binding.logic, snapshotOf(actor).value, type, isRunning)
}

/** Like `busyFor`, but only if the event is early: no active state names it, and a later state does. */
export function earlyFor(type: string, actor: ActorInstance): BusyMachine | undefined {
  const busy = busyFor(type, actor)
  return busy !== undefined && !busy.mayTakeNow && busy.mayTakeLater() ? busy : undefined
}

/**
 * Returns the event that a command gives the machine now, if that event could be deferred. That is the event of a
 * message, the event of a timer that the machine has set for itself, or the `cancelEvent` of a cancellation.
 *
 * The event of an `asks` cannot wait, since its sender acts on the answer. A message with `delayMs` only sets a timer
 * now, so its event counts when that timer fires.
 */
export function deferrableEventOf(command: Command, actor: ActorInstance): ActorEvent | undefined {
  if (command.kind === 'message')
    return (command.ask ?? command.delayMs) === undefined ? command.event : undefined
  if (command.kind === 'timer') {
    const timer = timerIn(actor.record, command.timer)
    return timer && timer.to === undefined && !isReservedType(timer.event.type) ? timer.event : undefined
  }
  if (command.kind !== 'operator' || command.order.type !== 'cancel') return undefined
  const { cancelEvent } = actor.binding
  const reason = cancelReasonOf(command.order)
  return typeof cancelEvent === 'function'
    ? tryUserCode(actor, actor.record.at, () => cancelEvent(reason))
    : cancelEvent
}

/** Tests many events against one state of a machine. */
export class Readiness {
  readonly #actor: ActorInstance
  readonly #now: number
  readonly #busy = new Map<string, BusyMachine | undefined>()
  readonly #waitsUnlisted = new Map<string, boolean>()
  #snapshot: (ActorSnapshot & { can?(event: ActorEvent): boolean }) | undefined

  constructor(actor: ActorInstance, now: number) {
    this.#actor = actor
    this.#now = Math.max(actor.record.at, now)
  }

  /**
   * Whether a new event would be deferred if the machine is late. Without `parsed`, its guards are assumed to let it
   * pass.
   */
  wouldDefer(type: string, parsed?: ActorEvent): boolean {
    const { defer, behavior } = this.#actor.binding
    if (listsEvent(defer, type)) return this.mustWait(type, parsed)
    return behavior.unhandled === 'default' && this.mustWaitUnlisted(type)
  }

  /** Whether an event that `defer` does not list is early, and only a later state can be meant. */
  mustWaitUnlisted(type: string): boolean {
    const waits = this.#waitsUnlisted.get(type) ?? earlyFor(type, this.#actor)?.mayBeStale() === false
    this.#waitsUnlisted.set(type, waits)
    return waits
  }

  /** Whether the machine is busy, and would not take an event of its `defer` list. */
  mustWait(type: string, parsed: ActorEvent | undefined): boolean {
    const busy = this.#busy.getOrInsertComputed(type, () => busyFor(type, this.#actor))
    if (busy === undefined) return false
    // `mayTakeNow` means that an active state has a transition for the type. Its guards then decide, through `can`.
    if (!busy.mayTakeNow) return true
    if (parsed === undefined) return false
    this.#snapshot ??= copiedSnapshot(this.#actor)
    return tryUserCode(this.#actor, this.#now, () => this.#snapshot?.can?.(copyKnown(parsed))) === false
  }
}

/**
 * Runs user code outside a step. Returns undefined if it throws: the command's own step runs it again, and reports
 * that.
 */
function tryUserCode<Result>({ record }: ActorInstance, at: number, code: () => Result): Result | undefined {
  try {
    return runDeterministically({ at, seed: seedOf(record.incarnation, record.seq) }, code)
  } catch {
    return undefined
  }
}
