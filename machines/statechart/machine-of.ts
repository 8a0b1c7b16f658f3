/**
 * Finds the machine from which a logic was made, for tools that display machines; the engine does not use it. The machine
 * is a property of the logic, so that a command line can read definitions made with another copy of Perdure.
 */
import type { ActorLogic } from '../../actors/model/logic.js'
import type { AnyStateMachine } from './interpreter/types.js'

const madeOf: unique symbol = Symbol.for('perdure.machine')
const drawnKind: unique symbol = Symbol.for('perdure.drawnKind')

/** The machine of a workflow or an agent only names what it can wait for. */
type DrawnKind = 'machine' | 'workflow' | 'agent'

interface Marked {
  readonly [drawnKind]?: DrawnKind
  readonly [madeOf]?: AnyStateMachine
}

/** @param kind is kept with the machine, so that a wrapper of the logic has it too. */
export function rememberMachine(logic: ActorLogic, machine: AnyStateMachine, kind?: DrawnKind): void {
  Object.defineProperty(logic, madeOf, { value: machine })
  if (kind !== undefined) Object.defineProperty(machine, drawnKind, { value: kind })
}

/** Undefined for logic without a machine. */
export function drawnKindOf(logic: ActorLogic): DrawnKind | undefined {
  const machine = machineOf(logic)
  return machine && ((machine as Marked)[drawnKind] ?? 'machine')
}

/** The user's machine; undefined for other logic (a store, a reducer). */
export function machineOf(logic: ActorLogic): AnyStateMachine | undefined {
  return (logic as Marked)[madeOf]
}
