/**
 * Selects the executor of a machine: compiled, or the reference executor if the machine has a construct that the compiler
 * does not support. The choice is made once for each machine, on first use, and can be inspected.
 */
import type { Executor } from '#actors/model/definition.ts'
import type { ActorLogic } from '#actors/model/logic.ts'
import { isUnsupportedAction } from './compiled/actions.ts'
import { CompiledLogic } from './compiled/compiled-logic.ts'
import { isUnsupportedGuard } from './compiled/guards.ts'
import {
  alwaysOf,
  historyDefault,
  initialTarget,
  isHistory,
  regionsOf,
  transitionsOn,
  withDescendants,
} from './interpreter/state-tree.ts'
import type { AnyStateMachine, AnyStateNode } from './interpreter/types.ts'
import { ReferenceLogic } from './interpreter/xstate-logic.ts'
import { rememberMachine } from './machine-of.ts'

interface Chosen {
  readonly logic: ActorLogic
  readonly executor: Executor
}

const byDefault = new WeakMap<AnyStateMachine, Chosen>()
const byReference = new WeakMap<AnyStateMachine, ActorLogic>()

/**
 * The logic of a machine and its executor; cached for each machine.
 * @throws SetupError `InvalidDefinition` for invoked or spawned logic without a durable form.
 */
export function chosenLogic(machine: AnyStateMachine): Chosen {
  return byDefault.getOrInsertComputed(machine, () => {
    const reason = whyNotCompilable(machine)
    const Logic = reason === undefined ? CompiledLogic : ReferenceLogic
    const logic = new Logic(machine, machineLogic) as ActorLogic
    rememberMachine(logic, machine)
    return { logic, executor: reason === undefined ? { kind: 'compiled' } : { kind: 'reference', reason } }
  })
}

/** The logic of a machine; cached for each machine. Throws as `chosenLogic` does. */
export function machineLogic(machine: AnyStateMachine): ActorLogic {
  return chosenLogic(machine).logic
}

/** Logic that lets XState compute the steps of the machine and its children. Tests compare the compiled logic with it. */
export function referenceLogic(machine: AnyStateMachine): ActorLogic {
  return byReference.getOrInsertComputed(machine, () => {
    const logic = new ReferenceLogic(machine, referenceLogic) as ActorLogic
    rememberMachine(logic, machine)
    return logic
  })
}

/** Why a machine cannot be compiled, with the location; undefined when it can. */
function whyNotCompilable(machine: AnyStateMachine): string | undefined {
  const nodes = withDescendants(machine.root)
  if (new Set(nodes.map(node => node.id)).size < nodes.length) return 'two states have the same id'
  const { actions, guards } = machine.implementations as Record<'actions' | 'guards', Record<string, unknown>>
  for (const [name, action] of Object.entries(actions))
    if (isUnsupportedAction(action))
      return `action '${name}' is a built-in of XState that the compiler does not support`
  for (const [name, guard] of Object.entries(guards))
    if (isUnsupportedGuard(guard))
      return `guard '${name}' is a built-in of XState that the compiler does not support`
  for (const node of nodes) {
    const reason = whyStateNotCompilable(node)
    if (reason !== undefined) return `state '${node.id}' ${reason}`
  }
  return undefined
}

function whyStateNotCompilable(node: AnyStateNode): string | undefined {
  // XState does not read such a key as the name of a state, or reads it as an id.
  if (node.parent !== undefined && (node.key === '' || node.key.startsWith('#')))
    return 'has a key that is empty or starts with #'
  if (isHistory(node) && !hasDefault(node)) return 'is a history state whose default target does not exist'
  if (isHistory(node) && entersItself(node, new Set())) return 'is a history state that leads to itself'
  const transitions = [...transitionsOn(node).flatMap(([, ofEvent]) => ofEvent), ...alwaysOf(node)]
  const initial = node.initial.actions as readonly unknown[]
  const actions = [...node.entry, ...node.exit, ...initial, ...transitions.flatMap(({ actions }) => actions)]
  if (actions.some(isUnsupportedAction)) return 'has a built-in action that the compiler does not support'
  if (transitions.some(({ guard }) => isUnknown(guard)))
    return 'has a guard that the compiler does not support'
  return undefined
}

/** Whether a guard is an unsupported built-in, or a falsy value such as `null`, whose meaning is left to XState. */
function isUnknown(guard: unknown): boolean {
  return guard !== undefined && (!guard || isUnsupportedGuard(guard))
}

/** Whether the default entry of a state would enter it again; XState would loop forever. */
function entersItself(node: AnyStateNode, path: ReadonlySet<AnyStateNode>): boolean {
  if (path.has(node)) return true
  const inside = new Set(path).add(node)
  return enteredFrom(node).some(next => entersItself(next, inside))
}

function enteredFrom(node: AnyStateNode): readonly AnyStateNode[] {
  if (isHistory(node)) return historyDefault(node)
  if (node.type === 'compound') return [initialTarget(node)]
  return node.type === 'parallel' ? regionsOf(node) : []
}

function hasDefault(node: AnyStateNode): boolean {
  try {
    return historyDefault(node).every(target => target !== undefined)
  } catch {
    return false
  }
}
