/** Reads from a stored outline what an upgrade must know about code that is no longer registered. */

import type { Behavior, Outline } from '#actors/model/definition.js'
import type { ActorLogic, Source } from '#actors/model/logic.js'
import { itemsOf, machineFromOutline, nameOf, textOf } from '../statechart/diagram/chart-view.js'
import { type AnyStateMachine, statesById } from '../statechart/interpreter/types.js'
import { rememberMachine } from '../statechart/machine-of.js'
import { partOf } from './outline.js'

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
  if (typeof outline !== 'object' || outline.kind !== undefined) return undefined
  if (!known.has(outline))
    known.set(outline, {
      kind: outline.config ? 'machine' : outline.workflow ? 'workflow' : 'store',
      machine: machineIn(outline),
      context: partOf(outline.config ?? outline, 'context'),
      storeEvents: Object.entries(outline.on ?? {}).map(([key, value]) => textOf(value) ?? key),
      entryOf: path => entryIn(outline, path),
      source: src => sourceFrom(sourceOutline(outline, src)),
    })
  return known.get(outline)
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
  const actions = itemsOf(partOf(outline, 'config', ...path.flatMap(key => ['states', key]), 'entry'))
    .filter(action => Object.keys(action).length > 0)
    .map(action => partOf(outline, 'implementations', 'actions', nameOf(action) ?? '') ?? action)
  const delayed = actions
    .filter(action => partOf(action, 'delay') !== undefined)
    .map(action => textOf(partOf(action, 'event', 'type')) ?? '(computed)')
  return { hasActions: actions.length > 0, delayed }
}

function sourceOutline(outline: Outline | undefined, src: string): Outline | undefined {
  const [, index, stateId] = /^xstate\.invoke\.(\d+)\.(.*)$/s.exec(src) ?? []
  const machine = stateId === undefined ? undefined : outlinedCode(outline)?.machine
  // An `each` of children has one source.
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
    kind: (child === undefined && textOf(kind)) || 'child',
    of: sourceFrom(of),
    policy: { once: once === 'true', queue: textOf(queue), throttle: isLimited && {} },
  } as unknown as Source
}
