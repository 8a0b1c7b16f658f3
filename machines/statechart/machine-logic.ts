/**
 * Selects the executor of a machine: compiled, or the reference executor if the compiler does not support one of its
 * constructs. The choice is made once for each machine, on first use, and can be inspected.
 */
import type { Executor } from '../../actors/model/definition.js'
import type { ActorLogic } from '../../actors/model/logic.js'
import { isStrangeAction } from './compiled/actions.js'
import { CompiledLogic } from './compiled/compiled-logic.js'
import { isStrangeGuard } from './compiled/guards.js'
import { historyDefault, initialTarget, isHistory, regionsOf } from './compiled/state-tree.js'
import type { AnyStateMachine, AnyStateNode } from './interpreter/types.js'
import { ReferenceLogic } from './interpreter/xstate-logic.js'
import { rememberMachine } from './machine-of.js'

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
  const known = byDefault.get(machine)
  if (known !== undefined) return known
  const reason = reasonAgainst(machine)
  const chosen: Chosen =
    reason === undefined
      ? { logic: new CompiledLogic(machine, machineLogic) as ActorLogic, executor: { kind: 'compiled' } }
      : {
          logic: new ReferenceLogic(machine, machineLogic) as ActorLogic,
          executor: { kind: 'reference', reason },
        }
  rememberMachine(chosen.logic, machine)
  byDefault.set(machine, chosen)
  return chosen
}

/** The logic of a machine; cached for each machine. Throws as `chosenLogic` does. */
export function machineLogic(machine: AnyStateMachine): ActorLogic {
  return chosenLogic(machine).logic
}

/** Logic that lets XState compute the steps of the machine and its children. Tests compare the compiled logic with it. */
export function referenceLogic(machine: AnyStateMachine): ActorLogic {
  const known = byReference.get(machine)
  if (known !== undefined) return known
  const logic = new ReferenceLogic(machine, referenceLogic) as ActorLogic
  rememberMachine(logic, machine)
  byReference.set(machine, logic)
  return logic
}

// Finds the constructs that the compiler does not support. Machines with any of them use the reference executor.

interface TransitionParts {
  readonly actions: readonly unknown[]
  readonly guard: unknown
}

/** Why a machine cannot be compiled, with the place; undefined when it can. */
function reasonAgainst(machine: AnyStateMachine): string | undefined {
  const nodes = withBelow(machine.root)
  if (new Set(nodes.map(node => node.id)).size < nodes.length) return 'two states have the same id'
  const { actions, guards } = machine.implementations as Record<'actions' | 'guards', Record<string, unknown>>
  for (const [name, action] of Object.entries(actions))
    if (isStrangeAction(action)) return `action '${name}' is XState's own and of an unknown kind`
  for (const [name, guard] of Object.entries(guards))
    if (isStrangeGuard(guard)) return `guard '${name}' is XState's own and of an unknown kind`
  for (const node of nodes) {
    const reason = reasonAgainstState(node)
    if (reason !== undefined) return `state '${node.id}' ${reason}`
  }
  return undefined
}

function reasonAgainstState(node: AnyStateNode): string | undefined {
  // XState does not read such a key as the name of a state, or reads it as an id.
  if (node.parent !== undefined && (node.key === '' || node.key.startsWith('#'))) return 'has an unusual key'
  if (isHistory(node) && !hasDefault(node)) return 'is a history state whose default target is not there'
  if (isHistory(node) && entersItself(node, new Set())) return 'is a history state that leads to itself'
  const on = [...(node.transitions as unknown as Map<string, readonly TransitionParts[]>).values()].flat()
  const transitions = [...on, ...((node.always ?? []) as unknown as readonly TransitionParts[])]
  const initial = node.initial.actions as readonly unknown[]
  const actions = [...node.entry, ...node.exit, ...initial, ...transitions.flatMap(({ actions }) => actions)]
  if (actions.some(isStrangeAction)) return "has an action of XState's own of an unknown kind"
  if (transitions.some(({ guard }) => isUnknown(guard))) return 'has a guard of an unknown kind'
  return undefined
}

function isUnknown(guard: unknown): boolean {
  return guard !== undefined && (!guard || isStrangeGuard(guard))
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

function withBelow(node: AnyStateNode): AnyStateNode[] {
  return [node, ...Object.values(node.states as Record<string, AnyStateNode>).flatMap(withBelow)]
}
