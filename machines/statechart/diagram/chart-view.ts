/** Converts a machine to the chart of the verb `definition`, from its code or from the outline that a journal has stored. */
import { createMachine } from 'xstate'
import type { ChartState } from '#actors/contract/definition.ts'
import type { Outline } from '#actors/model/definition.ts'
import { defined } from '#actors/util/defined.ts'
import type { AnyStateMachine } from '../interpreter/types.ts'
import { type GraphState, graphView } from './graph-view.ts'

export function chartOf(machine: AnyStateMachine): ChartState {
  const root = graphView(machine)
  const paths = new Map<string, string>()
  const visit = (state: GraphState, keys: readonly string[]) => {
    paths.set(state.id, keys.join('.'))
    for (const child of state.children) visit(child, [...keys, child.key])
  }
  visit(root, [])
  const convert = (state: GraphState): ChartState => ({
    path: paths.get(state.id)!,
    key: state.key,
    type: state.type,
    ...(state.isDeepHistory && { isDeepHistory: true }),
    children: state.children.map(convert),
    ...defined({ initial: state.initial && paths.get(state.initial) }),
    invokes: state.invokes,
    transitions: state.transitions.map(({ event, trigger, guard, delay, targets }) => ({
      event,
      label: trigger,
      ...defined({ guard, delay }),
      targets: targets.flatMap(id => paths.get(id) ?? []),
    })),
  })
  return convert(root)
}

type Branch = Exclude<Outline, string>

/** A machine with the states and transitions of a stored config, without its code. Undefined if XState refuses it. */
export function machineFromOutline(config: Outline): AnyStateMachine | undefined {
  try {
    return createMachine(stateConfig(config) as never) as AnyStateMachine
  } catch {
    return undefined
  }
}

/**
 * Converts the outline of a state back to a config. In an outline every value is a string, so `true` is 'true' and a
 * user's string is quoted. An empty array looks like an empty object, so `invoke: []` and `always: []` are dropped
 * here.
 */
function stateConfig(state: Outline): object {
  const { id, type, history, target, initial, states, invoke, on, after, always, onDone } = state as Branch
  return defined({
    id: textOf(id),
    type: textOf(type),
    history: history === 'true' ? true : textOf(history),
    target: textOf(target),
    initial: textOf(typeof initial === 'object' ? initial.target : initial),
    states: mapped(states, stateConfig),
    invoke: itemsOf(invoke)
      .filter(item => Object.hasOwn(item as Branch, 'src'))
      .map(invokeConfig),
    on: mapped(on, transitionConfigs),
    after: mapped(after, transitionConfigs),
    always: Object.keys(always ?? {}).length === 0 ? undefined : transitionConfigs(always!),
    onDone: onDone && transitionConfigs(onDone),
  })
}

function invokeConfig(invoke: Outline): object {
  const { id, src, onDone, onError, onSnapshot } = invoke as Branch
  const handlers = mapped(defined({ onDone, onError, onSnapshot }) as Branch, transitionConfigs)
  // Inline logic has no name, so `{}` stands in for it. The chart then shows the id of its invocation.
  return { ...defined({ id: textOf(id) }), src: textOf(src) ?? {}, ...handlers }
}

function transitionConfigs(given: Outline): object[] {
  return itemsOf(given).map(item => {
    const { target, guard, actions }: Branch = typeof item === 'string' ? { target: item } : item
    return defined({
      target: target && itemsOf(target).map(textOf),
      guard: guard && (nameOf(guard) ?? 'inline'),
      actions: actions && itemsOf(actions).flatMap(action => nameOf(action) ?? []),
    })
  })
}

export function nameOf(guardOrAction: Outline): string | undefined {
  return textOf(typeof guardOrAction === 'object' ? guardOrAction.type : guardOrAction)
}

/** An outline holds strings as JSON, and other values as they are printed. */
export function textOf(value: Outline | undefined): string | undefined {
  return typeof value === 'string' && value.startsWith('"') ? JSON.parse(value) : undefined
}

/**
 * Returns the items of a value that may be a list or a single item. An outline holds an array as an object with its
 * indexes, so an empty array is taken for one empty item.
 */
export function itemsOf(value: Outline | undefined): Outline[] {
  if (value === undefined) return []
  const isList = typeof value === 'object' && Object.hasOwn(value, '0')
  return isList ? Object.values(value) : [value]
}

function mapped(branch: Outline | undefined, convert: (value: Outline) => unknown): object | undefined {
  if (typeof branch !== 'object') return undefined
  return Object.fromEntries(Object.entries(branch).map(([key, value]) => [key, convert(value)]))
}
