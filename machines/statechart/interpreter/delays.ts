/**
 * Converts the delays of `after`, `raise` and `sendTo` to milliseconds. XState knows only numbers, and raises an event
 * at once if its delay is anything else.
 */

import { FORMAT_OF } from '#actors/model/formats.ts'
import { toMs } from '#actors/options/duration.ts'
import { toDate } from '#actors/options/time.ts'
import { temporalTypeOf } from '#actors/util/temporal.ts'
import { formatOfWindow, now } from '../../common/deterministic-window.ts'
import { type AnyStateMachine, statesById } from './types.ts'

/** Converts a duration, or the time that is left until a time. Call it in a deterministic window. */
export function delayToMs(delay: unknown): unknown {
  const time = typeof delay === 'object' ? toDate(delay) : undefined
  return time === undefined ? toMs(delay) : time.getTime() - now()
}

/** Returns the `delays` of a machine's setup with milliseconds in place of each `Temporal.Duration`. */
export function namedDelaysOf(machine: Pick<AnyStateMachine, 'implementations'>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(machine.implementations.delays).map(([name, delay]) => [name, constantToMs(delay)]),
  )
}

/** Converts a `Temporal.Duration` in a machine's definition. A string there is the name of a delay, and stays. */
export function constantToMs(delay: unknown): unknown {
  return temporalTypeOf(delay) === 'Duration' ? toMs(delay) : delay
}

/**
 * Computes the delay of an action. Returns undefined if the action has none, and otherwise milliseconds. For an invalid
 * delay it returns a description, with which effects.ts fails the step.
 */
export function computeDelay(
  machine: AnyStateMachine,
  delay: unknown,
  args: unknown,
  params: unknown,
): unknown {
  const given: unknown = typeof delay === 'string' ? machine.implementations.delays[delay] : delay
  const computed: unknown = typeof given === 'function' ? given(args, params) : given
  if (typeof computed === 'number' || delay === undefined) return computed
  if (formatOfWindow() < FORMAT_OF.checkedDelays) return computed
  const ms = delayToMs(computed)
  return typeof ms === 'number' ? ms : String(ms)
}

/** Makes XState's own interpreter use `computeDelay`. The machine must be Perdure's copy, which is changed in place. */
export function useComputedDelays(machine: AnyStateMachine): void {
  const converted = (actions: readonly unknown[]) => actions.map(action => withComputedDelay(machine, action))
  for (const node of statesById(machine).values()) {
    Object.assign(node, { entry: converted(node.entry), exit: converted(node.exit) })
    for (const transition of [node.initial, ...(node.always ?? []), ...[...node.transitions.values()].flat()])
      Object.assign(transition, { actions: converted(transition.actions) })
  }
  const named = Object.entries(machine.implementations.actions)
  const actions = Object.fromEntries(
    named.map(([name, action]) => [name, withComputedDelay(machine, action)]),
  )
  Object.assign(machine.implementations, { actions })
}

/** How XState applies a built-in action. The third item of the result lists what `enqueueActions` has enqueued. */
type Resolve = (
  scope: unknown,
  snapshot: unknown,
  args: unknown,
  params: unknown,
  action: object,
  extra: unknown,
) => [snapshot: unknown, params: unknown, enqueued: readonly unknown[] | undefined]

/** Returns a copy of an action that has a delay or enqueues actions. Any other action is returned as it is. */
function withComputedDelay(machine: AnyStateMachine, action: unknown): unknown {
  if (typeof action !== 'function' || !('resolve' in action)) return action
  const {
    delay,
    collect,
    resolve: original,
  } = action as { delay?: unknown; collect?: unknown; resolve: Resolve }
  if (collect === undefined && (delay === undefined || typeof delay === 'number')) return action
  const resolve: Resolve = (scope, snapshot, args, params, _, extra) => {
    const converted = { ...action, delay: () => computeDelay(machine, delay, args, params) }
    const [next, listed, enqueued] = original(scope, snapshot, args, params, converted, extra)
    return [next, listed, enqueued?.map(inner => withComputedDelay(machine, inner))]
  }
  return Object.assign(() => {}, action, { resolve })
}
