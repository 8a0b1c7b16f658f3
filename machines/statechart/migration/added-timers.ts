/** Decides which `after` that an edit has added to an active state begins without an operator. */

import type { PlainRecord } from '#actors/model/record.ts'
import type { AddedTimer } from '#actors/model/work-mark.ts'
import { invokesOf, pathOf } from '../interpreter/state-work.ts'
import { readStored, storedNodes } from '../interpreter/stored-state.ts'
import { type AnyStateMachine, type AnyStateNode, statesById } from '../interpreter/types.ts'
import { type Delay, delaysOf, matchDelays } from './pairing.ts'
import { presentPathBy, type Rename } from './renamed-states.ts'

type Parts = Pick<PlainRecord, 'state' | 'invocations' | 'children' | 'marks'>

/**
 * Returns the timers that begin by themselves. A timer is left to an operator in two cases:
 * - A function computes its delay. That function may read the event that led to the state, which is gone, or count
 *   down to a date that has passed.
 * - Its transition would leave a state with an `invoke` that is running or has not begun. The timer would cut short a
 *   call that was made without a limit, or report the timeout of a call that was never made.
 * @param record already fitted to `machine`
 * @param earlier the machines that must all lack the `after`
 */
export function addedTimers(
  record: Parts,
  machine: AnyStateMachine,
  earlier: readonly { readonly machine: AnyStateMachine; readonly rename: Rename }[],
): AddedTimer[] {
  const unbegun = (record.marks ?? []).filter(({ status }) => status === 'unbegun')
  if (unbegun.length === 0) return []
  const nodes = storedNodes(machine, readStored(record.state).value)
  const paths = new Set(nodes.map(pathOf))
  const delays = delaysOf(nodes, machine.implementations.delays)
  const addedSince = earlier.map(({ machine: old, rename }) => {
    const presentPath = presentPathBy(rename)
    const oldNodes = [...statesById(old).values()].filter(node => paths.has(presentPath(node)))
    return matchDelays(delaysOf(oldNodes, old.implementations.delays, presentPath), delays).added
  })
  const openCalls = new Set([...record.invocations, ...record.children, ...unbegun].map(({ id }) => id))
  return delays.flatMap(delay => {
    const mark = unbegun.find(({ id }) => id === delay.id)
    if (mark === undefined || !addedSince.every(added => added.includes(delay))) return []
    if (!Number.isFinite(delay.ms)) return []
    if (invokesOf(statesLeftBy(delay, nodes)).some(({ id }) => openCalls.has(id))) return []
    return { mark, delayMs: delay.ms }
  })
}

/** Returns the state of the `after` with its substates, and the other active states that its transitions may exit. */
function statesLeftBy(delay: Delay, active: readonly AnyStateNode[]): AnyStateNode[] {
  const source = active.find(node => pathOf(node) === delay.state)!
  const targets = source.after
    .filter(({ eventType }) => eventType === delay.id)
    .flatMap(({ target = [] }) => target)
  // A transition exits all states below the nearest ancestor that its source and its target have in common.
  const commonAncestors = targets.map(target => {
    let ancestor = source
    while (!isWithin(target, ancestor)) ancestor = ancestor.parent!
    return ancestor
  })
  return active.filter(
    node =>
      isWithin(node, source) ||
      commonAncestors.some(ancestor => node !== ancestor && isWithin(node, ancestor)),
  )
}

function isWithin(node: AnyStateNode, ancestor: AnyStateNode): boolean {
  return ancestor.path.every((key, depth) => node.path[depth] === key)
}
