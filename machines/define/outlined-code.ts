/**
 * Reads from a stored outline what an upgrade must know about code that is no longer registered.
 *
 * An outline is the structure of a definition as a tree of strings. The user's strings are quoted in it, and `textOf`
 * unquotes them. An array is an object with its indexes as keys.
 */

import type { Behavior, Outline } from '#actors/model/definition.ts'
import type { ActorLogic, Source } from '#actors/model/logic.ts'
import { itemsOf, machineFromOutline, nameOf, textOf } from '../statechart/diagram/chart-view.ts'
import { type AnyStateMachine, statesById } from '../statechart/interpreter/types.ts'
import { rememberMachine } from '../statechart/machine-of.ts'
import { partOf } from './outline.ts'

export interface OutlinedCode {
  readonly kind: Behavior['kind']
  /** A machine with the outline's states, invocations and constant delays, but without any function. */
  readonly machine: AnyStateMachine | undefined
  readonly context: Outline | undefined
  readonly storeEvents: readonly string[]
  /** What a state does when it is entered, and the types of the events that it then sends with a delay. */
  entryOf(path: readonly string[]): { readonly hasActions: boolean; readonly delayed: readonly string[] }
  /** Returns a source that has only the fields which `kindOf` compares, and cannot be run. */
  source(src: string): Source | undefined
}

const known = new WeakMap<object, OutlinedCode>()

/** The code of a root, or of the child with that path of names. Undefined if the outline does not describe it. */
export function outlinedCode(
  root: Outline | undefined,
  srcs: readonly string[] = [],
): OutlinedCode | undefined {
  const outline = srcs.reduce(sourceOutline, root)
  // An outline with a `kind` is that of a source that Perdure has made, such as an activity, an `each` or a store as a
  // child. It does not show the source's own states or context.
  if (typeof outline !== 'object' || outline.kind !== undefined) return undefined
  return known.getOrInsertComputed(outline, () => ({
    kind: outline.config ? 'machine' : outline.workflow ? 'workflow' : 'store',
    machine: machineIn(outline),
    context: partOf(outline.config ?? outline, 'context'),
    // The event types are the keys of a store's config, or the items of a list if the store was made by
    // `createStore`.
    storeEvents: Object.entries(outline.on ?? {}).map(([key, value]) => textOf(value) ?? key),
    entryOf: path => entryIn(outline, path),
    source: src => sourceFrom(sourceOutline(outline, src)),
  }))
}

/** Adds the machine and the sources of that code to a logic that only reads a stored state. */
export function outlinedLogic(reading: ActorLogic, { machine, source }: OutlinedCode): ActorLogic {
  const logic = { ...reading, source }
  if (machine !== undefined) rememberMachine(logic, machine)
  return logic
}

function machineIn(outline: Outline): AnyStateMachine | undefined {
  const config = partOf(outline, 'config')
  const delays = Object.entries(partOf(outline, 'implementations', 'delays') ?? {})
  // The config of a reducer is its function.
  return typeof config !== 'object'
    ? undefined
    : machineFromOutline(config)?.provide({
        delays: Object.fromEntries(delays.map(([name, ms]) => [name, Number(ms)])),
      })
}

function entryIn(outline: Outline, path: readonly string[]): ReturnType<OutlinedCode['entryOf']> {
  // `itemsOf` takes `entry: []` for one empty action, which is dropped. A named action is replaced by its
  // implementation.
  const actions = itemsOf(partOf(outline, 'config', ...path.flatMap(key => ['states', key]), 'entry'))
    .filter(action => Object.keys(action).length > 0)
    .map(action => partOf(outline, 'implementations', 'actions', nameOf(action) ?? '') ?? action)
  const delayed = actions
    .filter(action => partOf(action, 'delay') !== undefined)
    .map(action => textOf(partOf(action, 'event', 'type')) ?? '(computed)')
  return { hasActions: actions.length > 0, delayed }
}

/** Returns the outline of the logic that a machine, a workflow or an `each` invokes under the name `src`. */
function sourceOutline(outline: Outline | undefined, src: string): Outline | undefined {
  // XState names inline logic `xstate.invoke.<index>.<id of the state>`. Such logic is found in that state's `invoke`.
  const [, index, stateId] = /^xstate\.invoke\.(\d+)\.(.*)$/s.exec(src) ?? []
  const machine = stateId === undefined ? undefined : outlinedCode(outline)?.machine
  // Any other name is found under `actors`, except in an `each` of children, whose only source is `child`.
  if (machine === undefined)
    return partOf(outline, 'child') ?? partOf(partOf(outline, 'implementations') ?? outline, 'actors', src)
  const path = statesById(machine).get(stateId!)?.path ?? []
  const invoke = partOf(outline, 'config', ...path.flatMap(key => ['states', key]), 'invoke')
  return partOf(partOf(invoke, index!) ?? invoke, 'src')
}

function sourceFrom(outline: Outline | undefined): Source | undefined {
  if (typeof outline !== 'object') return undefined
  const { kind, child, of, once, queue, isLimited } = outline
  return {
    // A machine or a workflow has no `kind`. An `each` that has a `child` runs as a child machine, whatever its `kind`.
    kind: (child === undefined && textOf(kind)) || 'child',
    of: sourceFrom(of),
    policy: { once: once === 'true', queue: textOf(queue), throttle: isLimited && {} },
  } as unknown as Source
}
