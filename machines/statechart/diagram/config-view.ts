/**
 * Converts a machine's config to plain JSON, which Stately's tools and XState itself can read. States, transitions,
 * targets, delays, invocations, tags and descriptions are kept as they were written. Functions become names (names.ts);
 * where no name is possible (context, input or output made by a function) they are left out.
 *
 * Invariant: `createMachine(configView(machine))` has the same states and transitions as `machine`.
 */

import { defined } from '#actors/util/defined.ts'
import type { AnyStateMachine, AnyStateNode } from '../interpreter/types.ts'
import { listOf, type Named, namedAction, namedGuard, plain } from './names.ts'

/** A state's config in JSON, as XState reads it. */
export interface ConfigView {
  readonly [field: string]: unknown
}

export function configView(machine: AnyStateMachine): ConfigView {
  const { version, context } = machine.config as Config
  return {
    ...defined({ id: machine.id, version, context: plain(context) }),
    ...stateView(machine.root),
  }
}

type Config = Readonly<Record<string, unknown>>

function stateView(node: AnyStateNode): ConfigView {
  const config = node.config as Config
  const children = Object.entries(node.states as Record<string, AnyStateNode>)
  const invokes = listOf(config.invoke) as readonly Config[]
  return defined({
    id: config.id,
    type: config.type,
    description: config.description,
    history: config.history,
    target: config.target,
    initial: initialView(config.initial),
    tags: short(listOf(config.tags)),
    meta: plain(config.meta),
    output: plain(config.output),
    entry: actionsView(config.entry),
    exit: actionsView(config.exit),
    invoke: short(invokes.map((invoke, index) => invokeView(invoke, node, index))),
    on: byKey(config.on),
    after: byKey(config.after),
    always: transitionsView(config.always),
    onDone: transitionsView(config.onDone),
    route: config.route === undefined ? undefined : transitionView(config.route),
    states:
      children.length === 0
        ? undefined
        : Object.fromEntries(children.map(([key, child]) => [key, stateView(child)])),
  })
}

function initialView(initial: unknown): unknown {
  if (typeof initial !== 'object' || initial === null) return initial
  const { target, actions } = initial as Config
  return defined({ target, actions: actionsView(actions) })
}

function invokeView(invoke: Config, node: AnyStateNode, index: number): ConfigView {
  // Inline logic has the name that XState gives it.
  const { src } = node.invoke[index] as { readonly src: unknown }
  return defined({
    id: invoke.id,
    src,
    input: plain(invoke.input),
    onDone: transitionsView(invoke.onDone),
    onError: transitionsView(invoke.onError),
    onSnapshot: transitionsView(invoke.onSnapshot),
  })
}

function byKey(given: unknown): ConfigView | undefined {
  if (given === undefined) return undefined
  // A forbidden event (`X: undefined`) becomes a transition without target or actions.
  return Object.fromEntries(
    Object.entries(given as Config).map(([key, transitions]) => [key, transitionsView(transitions) ?? {}]),
  )
}

function transitionsView(given: unknown): unknown {
  if (given === undefined) return undefined
  const views = listOf(given).map(transitionView)
  const [only] = views
  // In some places XState does not accept a plain target within a list of transitions, nor a list of targets as a
  // transition.
  const isTarget = views.length === 1 && Object.keys(only!).join() === 'target'
  return isTarget && typeof only!.target === 'string' ? only!.target : short(views)
}

function transitionView(given: unknown): ConfigView {
  if (typeof given === 'string') return { target: given }
  const { target, guard, actions, reenter, description, meta } = (given ?? {}) as Config
  return defined({
    target,
    guard: guard === undefined ? undefined : nameOrBoth(namedGuard(guard)),
    actions: actionsView(actions),
    reenter,
    description,
    meta: plain(meta),
  })
}

function actionsView(given: unknown): unknown {
  return short(listOf(given).map(action => nameOrBoth(namedAction(action))))
}

function nameOrBoth(named: Named): unknown {
  return named.params === undefined ? named.type : named
}

/** Shortens a list of one item to the item, and an empty list to nothing; XState treats them alike. */
function short(items: readonly unknown[]): unknown {
  return items.length > 1 ? items : items[0]
}
