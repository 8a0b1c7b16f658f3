/**
 * Checks a machine when it is defined, for everything that would fail later: missing implementations, parts that cannot be
 * restored after a restart, and endless loops. Child machines are checked too.
 */
import type { AnyActorLogic } from 'xstate'
import * as codec from '../../actors/codec.js'
import { isMachine } from '../logic-kind.js'
import { machineLogic } from '../machine-logic.js'
import { mayListenFor } from '../reserved-events.js'
import { inertMachine } from '../xstate/inert-machine.js'
import { sourceOf } from '../xstate/sources.js'
import type { AnyStateMachine } from '../xstate/types.js'
import { checkAlways } from './always.js'
import { checkChildren } from './children.js'
import { placeOf, statesOf } from './machine-parts.js'
import { checkNames } from './names.js'
import { Problems } from './problems.js'

/** @throws SetupError `InvalidDefinition` with all problems, each with its machine and state. */
export function checkMachine(machine: AnyStateMachine): void {
  checkOnce(machine, new Set())
}

function checkOnce(machine: AnyStateMachine, seen: Set<AnyStateMachine>): void {
  if (seen.has(machine)) return
  seen.add(machine)
  const problems = new Problems(`machine '${machine.id}'`)
  const { logics } = inertMachine(machine)
  checkSources(machine, logics, problems)
  checkNames(machine, problems)
  checkChildren(machine, logics, problems)
  checkEvents(machine, problems)
  checkAlways(machine, problems)
  checkContext(machine, problems)
  problems.assertNone()
  for (const logic of logics.values()) if (isMachine(logic)) checkOnce(logic, seen)
}

function checkSources(
  machine: AnyStateMachine,
  logics: ReadonlyMap<string, AnyActorLogic>,
  problems: Problems,
): void {
  for (const [src, logic] of logics) {
    // A child machine is checked separately, under its own name.
    if (isMachine(logic)) continue
    try {
      sourceOf(machine.id, src, logic, machineLogic)
    } catch (error) {
      problems.add('', (error as Error).message.replace(`machine '${machine.id}': `, ''))
    }
  }
}

function checkContext(machine: AnyStateMachine, problems: Problems): void {
  const { context } = machine.config
  if (context === undefined || typeof context === 'function') return
  try {
    codec.encode(context)
  } catch (error) {
    problems.add('context', (error as Error).message)
  }
}

/**
 * Finds event types that a machine handles but can never receive: types that only the engine may send, and wildcards that
 * XState reads as part of a name.
 */
function checkEvents(machine: AnyStateMachine, problems: Problems): void {
  for (const node of statesOf(machine)) {
    for (const type of Object.keys(node.config.on ?? {})) {
      if (!mayListenFor(type))
        problems.add(
          placeOf(node),
          `listens for '${type}', which is reserved: use onDone, onError, onSnapshot, after, or an event name of your own`,
        )
      if (hasMisplacedWildcard(type))
        problems.add(
          placeOf(node),
          `listens for '${type}', which matches no event: '*' stands alone or after the last dot, as in 'order.*'`,
        )
    }
    if ((node.config as { route?: unknown }).route !== undefined)
      problems.add(
        placeOf(node),
        "has a route, whose event 'xstate.route' is reserved: use an event name of your own",
      )
  }
}

function hasMisplacedWildcard(type: string): boolean {
  const name = type === '*' ? '' : type.replace(/\.\*$/, '')
  return name.includes('*')
}
