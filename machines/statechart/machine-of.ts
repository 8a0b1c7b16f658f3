/**
 * Finds the machine from which a logic was made, for tools that display machines; the engine does not use it. The machine
 * is a property of the logic, so that a command line can read definitions made with another copy of Perdure.
 */
import type { ActorLogic } from '../../actors/model/logic.js'
import type { AnyStateMachine } from './interpreter/types.js'

const madeOf: unique symbol = Symbol.for('perdure.machine')

interface Marked {
  readonly [madeOf]?: AnyStateMachine
}

export function rememberMachine(logic: ActorLogic, machine: AnyStateMachine): void {
  Object.defineProperty(logic, madeOf, { value: machine })
}

/** The user's machine; undefined for other logic (a store, a reducer). */
export function machineOf(logic: ActorLogic): AnyStateMachine | undefined {
  return (logic as Marked)[madeOf]
}
