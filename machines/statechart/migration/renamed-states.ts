/**
 * Applies the renames of states (machines/define/renames.ts) to a state value, and to the states of an earlier machine.
 */

import { type AnyStateMachine, type AnyStateNode, statesById } from '../interpreter/types.ts'

type Path = readonly string[]

/** Gives the path that a state or a field has in another build. */
export type Rename = (path: Path) => Path

export const UNCHANGED: Rename = path => path

/** Like `pathOf`, for the states of an earlier machine: the returned function names them as the present one does. */
export function presentPathBy(rename: Rename): (node: AnyStateNode) => string {
  return ({ path }) => JSON.stringify(rename(path))
}

/** XState names inline logic after its state. Returns the present name of each such logic of a renamed state. */
export function renamedSources(
  from: AnyStateMachine | undefined,
  to: AnyStateMachine | undefined,
  rename: Rename,
): ReadonlyMap<string, string> {
  const names = new Map<string, string>()
  if (from === undefined || to === undefined || rename === UNCHANGED) return names
  for (const old of statesById(from).values()) {
    const now = rename(old.path).reduce<AnyStateNode | undefined>((node, name) => node?.states[name], to.root)
    if (now === undefined || now.id === old.id) continue
    for (const index of old.invoke.keys())
      names.set(`xstate.invoke.${index}.${old.id}`, `xstate.invoke.${index}.${now.id}`)
  }
  return names
}

/** Returns a state value, such as `{ open: 'review' }`, with the names of the other build. */
export function renamedValue(value: unknown, rename: Rename, above: Path = []): unknown {
  if (rename === UNCHANGED) return value
  const nameOf = (name: string) => rename([...above, name]).at(-1)!
  if (typeof value === 'string') return nameOf(value)
  return Object.fromEntries(
    Object.entries(Object(value)).map(([name, below]) => [
      nameOf(name),
      renamedValue(below, rename, [...above, name]),
    ]),
  )
}

/** Throws if the machine lacks a state of the value, and says how to declare a rename. */
export function assertStatesExist(value: unknown, parent: AnyStateMachine['root']): void {
  const parts = typeof value === 'string' ? [[value, {}] as const] : Object.entries(Object(value))
  for (const [name, below] of parts) {
    if (!Object.hasOwn(parent.states, name))
      throw new Error(
        `State '${name}' does not exist on '${parent.id}'. ${renameAdvice([...parent.path, name])}`,
      )
    assertStatesExist(below, parent.states[name]!)
  }
}

export function renameAdvice(path: Path): string {
  return `A new name must be declared, as in renamed: { states: { '${path.join('.')}': '…' } }`
}
