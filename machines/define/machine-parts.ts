/**
 * Lists the states, transitions, actions and guards of a machine, each with its location for error messages.
 */
import {
  alwaysOf,
  nameOf,
  type ResolvedTransition,
  transitionsOn,
} from '../statechart/interpreter/state-tree.ts'
import { type AnyStateMachine, type AnyStateNode, statesById } from '../statechart/interpreter/types.ts'

/** An action made by XState: a function with its configuration as properties. */
export interface BuiltinAction {
  readonly type: string
  readonly resolve: unknown
  readonly id?: unknown
  readonly event?: unknown
  readonly src?: unknown
  readonly systemId?: unknown
  readonly delay?: unknown
}

export interface Located<Part> {
  readonly location: string
  readonly part: Part
}

export function statesOf(machine: AnyStateMachine): readonly AnyStateNode[] {
  return [...statesById(machine).values()]
}

export function locationOf(node: AnyStateNode): string {
  return `state '${node.id}'`
}

function transitionsOf(node: AnyStateNode): readonly Located<ResolvedTransition>[] {
  return [...transitionsOn(node), ['always', alwaysOf(node)] as const].flatMap(([on, parts]) =>
    parts.map(part => ({ location: `${locationOf(node)} on '${on}'`, part })),
  )
}

/**
 * All actions, including those in the implementation of a named one; a name without an implementation is returned as it is.
 */
export function actionsOf(machine: AnyStateMachine): readonly Located<unknown>[] {
  const direct = statesOf(machine).flatMap(node => {
    const initial = node.type === 'compound' ? (node.initial.actions as readonly unknown[]) : []
    return [
      ...located(`${locationOf(node)} entry`, node.entry),
      ...located(`${locationOf(node)} exit`, node.exit),
      ...located(`${locationOf(node)} initial`, initial),
      ...transitionsOf(node).flatMap(({ location, part }) => located(location, part.actions)),
    ]
  })
  return direct.map(({ location, part }) => ({ location, part: implementationOf(machine, part) ?? part }))
}

export function guardsOf(machine: AnyStateMachine): readonly Located<unknown>[] {
  return statesOf(machine).flatMap(node =>
    transitionsOf(node)
      .filter(({ part }) => part.guard !== undefined)
      .map(({ location, part }) => ({ location, part: part.guard })),
  )
}

export function isBuiltin(action: unknown): action is BuiltinAction {
  return typeof action === 'function' && 'resolve' in action
}

function implementationOf(machine: AnyStateMachine, action: unknown): unknown {
  const name = nameOf(action)
  return name === undefined ? action : (machine.implementations.actions as Record<string, unknown>)[name]
}

function located(location: string, parts: readonly unknown[]): readonly Located<unknown>[] {
  return parts.map(part => ({ location, part }))
}
