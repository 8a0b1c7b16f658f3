/** Names states and their invokes so that they can be recognized after an edit, and finds those that an import leaves waiting. */

import type { Step } from '#actors/model/logic.ts'
import { stateName, type WorkMark } from '#actors/model/work-mark.ts'
import type { AnyStateNode, OpenSnapshot } from './types.ts'

export type StateWork = Pick<WorkMark, 'id' | 'state' | 'name'>

export interface Invoke extends StateWork {
  /** Whether the user gave the invoke an id. Otherwise XState makes the id from the invoke's index in its state. */
  readonly hasOwnId: boolean
}

/**
 * Lists the invokes of these states, each with a name by which it is recognized after an edit. XState names inline
 * logic by its index in the state, which another invoke may take. So the name of such an invoke also contains its id,
 * or else the number of invokes in its state.
 */
export function invokesOf(
  nodes: readonly AnyStateNode[],
  nameState = pathOf,
  nameSource = (src: string) => src,
): Invoke[] {
  return nodes.flatMap(node =>
    node.invoke.map(({ id, src }, index) => {
      const hasOwnId = id !== `${index}.${node.id}`
      const isInline = String(src).startsWith('xstate.invoke.')
      const name = isInline ? `${nameSource(String(src))} ${hasOwnId ? id : node.invoke.length}` : String(src)
      return { id, state: nameState(node), name, hasOwnId }
    }),
  )
}

/** Identifies a state across edits. Its id does not, since that changes with the `id` of the state or the machine. */
export function pathOf({ path }: AnyStateNode): string {
  return JSON.stringify(path)
}

/** Makes the work mark in an actor's record that an `invoke` or `after` of an active state has never been started. */
export function workMarkOf(kind: WorkMark['kind'], { id, state, name }: StateWork): WorkMark {
  return { kind, id, state, name, status: 'unbegun' }
}

/**
 * Finds the work that does not begin when an actor is started from a snapshot: the invokes of its active states, and
 * their unguarded `always` transitions. An invoke that is among the snapshot's children has ended, and does not count.
 */
export function missedAtImport({
  status,
  _nodes,
  children,
}: OpenSnapshot): Pick<Step<unknown>, 'marks' | 'logs'> {
  const nodes = status === 'active' ? _nodes : []
  const unbegun = invokesOf(nodes).filter(({ id }) => !Object.hasOwn(children, id))
  const transient = nodes.filter(node => node.always?.some(({ guard, target }) => !guard && target))
  return {
    marks: unbegun.map(invoke => workMarkOf('invoke', invoke)),
    logs: transient.map(node => ({ level: 'warn', fields: {}, message: alwaysNote(node), isOnce: 'type' })),
  }
}

export function alwaysNote(node: AnyStateNode): string {
  return `an 'always' of ${stateName(pathOf(node))} is taken only after the next event, or at 'upgrade' with 'begin'`
}
