/**
 * The states of a machine, with all parts that contain user code compiled to functions.
 */

import {
  alwaysOf,
  isHistory,
  nameOf,
  type ResolvedTransition,
  transitionsOn,
} from '../interpreter/state-tree.ts'
import type { AnyStateMachine, AnyStateNode } from '../interpreter/types.ts'
import { compileAction } from './actions.ts'
import { type SpawnChild, spawnChildOp, stopChildOp } from './child-actions.ts'
import { compileGuard } from './guards.ts'
import type { Op } from './running-step.ts'
import type { Transition } from './transition.ts'

export interface CompiledState {
  /** Transitions by event descriptor, as in XState, including those of `after` and `onDone`. */
  readonly on: ReadonlyMap<string, readonly Transition[]>
  readonly always: readonly Transition[]
  /** Entry actions, then the starts of its invocations. */
  readonly entry: readonly Op[]
  /** Ids of its invocations. */
  readonly invoked: readonly string[]
  /** Actions of its initial transition. */
  readonly initial: readonly Op[]
  readonly exit: readonly Op[]
  /** Ops that stop its invocations. */
  readonly stops: readonly Op[]
}

export type CompiledStates = ReadonlyMap<AnyStateNode, CompiledState>

interface Invocation extends SpawnChild {
  readonly id: string
  readonly onSnapshot?: unknown
}

export function compileStates(machine: AnyStateMachine, nodes: readonly AnyStateNode[]): CompiledStates {
  // If the `initial` of any state is a history state, a transition may reach history without having it as its target.
  // Then `usesHistory` is always true. The variable `always` has nothing to do with XState's eventless transitions.
  const always = nodes.some(entersByHistory)
  let count = 0
  const transition = ({ source, target, reenter, actions, guard }: ResolvedTransition): Transition => {
    // Selecting transitions returns a list, which usually has one item. So each transition keeps a list of only itself,
    // and no step has to allocate that list.
    const alone: Transition[] = []
    const compiled: Transition = {
      number: count++,
      source,
      target,
      reenter,
      guard: guard === undefined ? undefined : compileGuard(machine, guard),
      guardName: nameOf(guard),
      ops: actions.map(action => compileAction(machine, action)),
      hasEffect: target !== undefined || actions.length > 0,
      usesHistory: always || (target?.some(isHistory) ?? false),
      alone,
    }
    alone.push(compiled)
    return compiled
  }
  return new Map(nodes.map(node => [node, compileState(machine, node, transition)]))
}

function compileState(
  machine: AnyStateMachine,
  node: AnyStateNode,
  transition: (resolved: ResolvedTransition) => Transition,
): CompiledState {
  const ops = (actions: readonly unknown[]) => actions.map(action => compileAction(machine, action))
  const invocations = node.invoke as unknown as readonly Invocation[]
  const invokes = invocations.map(invocation =>
    spawnChildOp(machine, { ...invocation, syncSnapshot: Boolean(invocation.onSnapshot) }),
  )
  return {
    on: new Map(transitionsOn(node).map(([descriptor, resolved]) => [descriptor, resolved.map(transition)])),
    always: alwaysOf(node).map(transition),
    entry: [...ops(node.entry), ...invokes],
    invoked: invocations.map(({ id }) => id),
    initial: ops(node.initial.actions as readonly unknown[]),
    exit: ops(node.exit),
    stops: invocations.map(({ id }) => stopChildOp(id)),
  }
}

/** Whether the default entry of a state may use a history state. Then the result of a transition may depend on history. */
function entersByHistory(node: AnyStateNode): boolean {
  return (node.initial.target as readonly AnyStateNode[]).some(isHistory)
}
