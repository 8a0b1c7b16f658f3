/**
 * Converts a machine to a graph as plain data, with its states and the resolved targets of its transitions. Diagrams are
 * drawn from it.
 */
import {
  alwaysOf,
  childrenOf,
  historyDefault,
  type ResolvedTransition,
  transitionsOn,
} from '../interpreter/state-tree.ts'
import type { AnyStateMachine, AnyStateNode } from '../interpreter/types.ts'
import { guardLabel, listOf, namedAction } from './names.ts'

export interface GraphState {
  /** Unique within the machine. */
  readonly id: string
  readonly key: string
  readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history'
  readonly isDeepHistory: boolean
  readonly children: readonly GraphState[]
  /** The child state that is entered first. */
  readonly initial: string | undefined
  readonly entry: readonly string[]
  readonly exit: readonly string[]
  readonly invokes: readonly string[]
  readonly transitions: readonly GraphTransition[]
}

export interface GraphTransition {
  /** The event's type; empty for an eventless transition. */
  readonly event: string
  /** Of an `after`: milliseconds, or the name of a delay. */
  readonly delay?: number | string | undefined
  /** What causes the transition: an event type, `after 1000 ms`, `done charge`, or an empty string for an eventless one. */
  readonly trigger: string
  readonly guard: string | undefined
  readonly actions: readonly string[]
  /** Ids of the targets; empty when the state does not change. */
  readonly targets: readonly string[]
}

export function graphView(machine: AnyStateMachine): GraphState {
  return stateOf(machine.root)
}

function stateOf(node: AnyStateNode): GraphState {
  const children = childrenOf(node)
  const { entry, exit } = node.config
  return {
    id: node.id,
    key: node.key,
    type: node.type,
    isDeepHistory: node.history === 'deep',
    children: children.map(stateOf),
    initial: initialOf(node, children),
    entry: listOf(entry).map(action => namedAction(action).type),
    exit: listOf(exit).map(action => namedAction(action).type),
    invokes: node.invoke.map(sourceName),
    transitions: [...transitionsOf(node), ...defaultTransition(node)],
  }
}

/** The child that is, or contains, the initial state. */
function initialOf(node: AnyStateNode, children: readonly AnyStateNode[]): string | undefined {
  if (node.type !== 'compound') return undefined
  const [target] = node.initial.target as readonly AnyStateNode[]
  return children.find(child => target === child || target?.id.startsWith(`${child.id}.`))?.id ?? target?.id
}

/** Returns the name of the invoked logic. Inline logic has only a generated name, so the invocation's id is used. */
function sourceName(invoke: { readonly id: string; readonly src: unknown }): string {
  const { id, src } = invoke
  return typeof src === 'string' && !src.startsWith('xstate.invoke.') ? src : id
}

function transitionsOf(node: AnyStateNode): readonly GraphTransition[] {
  return [
    ...alwaysOf(node).map(transition => transitionOf('', '', transition)),
    ...transitionsOn(node).flatMap(([type, transitions]) =>
      transitions.map(transition => transitionOf(type, triggerOf(type, node), transition)),
    ),
  ]
}

function transitionOf(event: string, trigger: string, definition: ResolvedTransition): GraphTransition {
  const { target, guard, actions, delay } = definition
  return {
    event,
    delay,
    trigger,
    guard: guard === undefined ? undefined : guardLabel(guard),
    actions: actions.map(action => namedAction(action).type),
    targets: (target ?? []).map(state => state.id),
  }
}

/** Readable names for XState's own event types. */
function triggerOf(type: string, node: AnyStateNode): string {
  const invokes = node.invoke as readonly { id: string; src: unknown }[]
  for (const [prefix, word] of INVOKED) {
    const invoke = invokes.find(invoke => type === `${prefix}${invoke.id}`)
    if (invoke !== undefined) return `${word} ${sourceName(invoke)}`
  }
  if (type === `xstate.done.state.${node.id}`) return 'done'
  // The type has the form `xstate.after.<delay>.<id of the state>`. Both parts may contain dots.
  const after = /^xstate\.after\.(.*)$/.exec(type)?.[1]
  if (after?.endsWith(`.${node.id}`) === true) {
    const delay = after.slice(0, -node.id.length - 1)
    return `after ${/^\d+$/.test(delay) ? `${delay} ms` : delay}`
  }
  return type
}

const INVOKED = [
  ['xstate.done.actor.', 'done'],
  ['xstate.error.actor.', 'error'],
  ['xstate.snapshot.', 'snapshot'],
] as const

/** The transition to the target that a history state has for the case that it has no recorded value. */
function defaultTransition(node: AnyStateNode): readonly GraphTransition[] {
  if (node.type !== 'history' || listOf(node.config.target).length === 0) return []
  const targets = historyDefault(node).map(state => state.id)
  return [{ event: '', trigger: '', guard: undefined, actions: [], targets }]
}
