/**
 * The names of the states of a machine, as clients use them to wait for a state.
 */
import type { ActorLogic } from '#actors/model/logic.ts'
import { regionsOf } from '../statechart/interpreter/state-tree.ts'
import type { AnyStateMachine, AnyStateNode } from '../statechart/interpreter/types.ts'
import { drawnAs, machineOf } from '../statechart/machine-of.ts'

export interface StateNames {
  /** Paths such as `a` and `a.b`, as in a state's value, in the order of the machine. */
  readonly paths: ReadonlySet<string>
  readonly tags: ReadonlySet<string>
  /** Event types, as in `on`, with the paths of the states that handle each. No paths when every state does. */
  readonly events: ReadonlyMap<string, readonly string[]>
}

const known = new WeakMap<AnyStateMachine, StateNames>()

/** Undefined for logic other than machines. */
export function stateNames(logic: ActorLogic): StateNames | undefined {
  const machine = machineOf(logic)
  if (machine === undefined) return undefined
  return known.getOrInsertComputed(machine, () => ({
    paths: new Set(pathsBelow(machine.root)),
    tags: new Set(tagsIn(machine.root)),
    // An agent's chart lacks the events that change no state.
    events: drawnAs(machine).kind === 'agent' ? new Map() : eventsIn(machine.root),
  }))
}

function pathsBelow(node: AnyStateNode): string[] {
  return regionsOf(node).flatMap(child => [
    child.key,
    ...pathsBelow(child).map(path => `${child.key}.${path}`),
  ])
}

function tagsIn(node: AnyStateNode): string[] {
  return [...node.tags, ...regionsOf(node).flatMap(tagsIn)]
}

function eventsIn(root: AnyStateNode): ReadonlyMap<string, readonly string[]> {
  const handlers = new Map<string, string[]>()
  const visit = (node: AnyStateNode) => {
    for (const type of Object.keys(node.config.on ?? {}))
      handlers.getOrInsert(type, []).push(node.path.join('.'))
    for (const child of regionsOf(node)) visit(child)
  }
  visit(root)
  // The root has an empty path: its events are handled in every state.
  return new Map([...handlers].map(([type, paths]) => [type, paths.includes('') ? [] : paths]))
}
