/**
 * Effects: what a step wants done, as data. The engine carries them out once their commit is durable. Effects are applied in order, and everything
 * sent to one actor arrives in that order; so a logic lists the start of a child before messages to it.
 */
import type { Address, InstanceId } from './address.js'
import type { ActorEvent } from './command.js'

export type Effect =
  /**
   * Start an activity, an ask or an `each` under `id`; `src` names it among the logic's sources. `epoch` tells it from earlier ones under that id,
   * if the logic has to know it (`StepContext.epoch`). Absent: the next epoch.
   */
  | {
      readonly type: 'invoke'
      readonly id: string
      readonly src: string
      readonly input: unknown
      readonly epoch?: number
    }
  /** Start the child `id`. */
  | {
      readonly type: 'spawn'
      readonly id: string
      readonly src: string
      readonly input: unknown
      readonly syncSnapshot: boolean
      readonly epoch?: number
    }
  /**
   * End what runs under `id`: cancel the activity, or stop the child. No effect if there is nothing. `isAwaited`: only ask the
   * child or started actor under `id` to end, and still report its end.
   */
  | { readonly type: 'stop'; readonly id: string; readonly isAwaited?: true }
  /** Give `event` to `to` (default: the actor itself) `delayMs` after the command's `at`. A second timer with the same `id` is added to the first. */
  | {
      readonly type: 'timer'
      readonly id: string
      readonly delayMs: number
      readonly event: ActorEvent
      readonly to?: Address
      readonly instance?: InstanceId
    }
  /** Remove the newest timer with that `id`. */
  | { readonly type: 'cancel'; readonly id: string }
  /** `instance`: only for that one, if another actor is at the address by then. */
  | {
      readonly type: 'send'
      readonly to: Address
      readonly event: ActorEvent
      readonly instance?: InstanceId
    }
  /** An event for listeners: `emit`. */
  | { readonly type: 'publish'; readonly event: ActorEvent }
  /** A custom action. It runs at most once, after the commit, and never in a replay. */
  | { readonly type: 'act'; readonly name: string; readonly run: () => void }
  | { readonly type: 'log'; readonly label?: string; readonly value: unknown }
