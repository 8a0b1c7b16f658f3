/**
 * Carries a stored state over to a machine that was edited under its version. Runs no user code.
 *
 * Invariants: timers keep their time; no `invoke` or `after` begins; a result reaches only the `invoke` that has started its work.
 */

import { encode } from '../../../actors/codec/codec.js'
import type { PlainRecord, Timer } from '../../../actors/model/record.js'
import { readStored, storedNodes } from '../interpreter/stored-state.js'
import type { AnyStateMachine, AnyStateNode } from '../interpreter/types.js'
import { type Delay, delaysOf, movedTimer, pair, SAME_DELAY } from './pairing.js'
import { finishedState, isAfterTimer, knownHistory } from './resume-machine.js'

type Parts = Pick<PlainRecord, 'state' | 'timers' | 'invocations' | 'children'>
type Nodes = readonly AnyStateNode[]

/** @throws Error if the state or its work has no place in the machine `to` */
export function inEditedMachine(
  record: Parts,
  context: unknown,
  from: AnyStateMachine,
  to: AnyStateMachine,
): Parts {
  const { value, rest } = readStored(record.state)
  const [was, is] = [storedNodes(from, value), storedNodes(to, value)]
  if (finishedState(is) !== undefined && finishedState(was) === undefined)
    throw new Error(`its state ${JSON.stringify(value)} is final now`)
  const ids = invokeIds(record, was, is)
  const children = rest.children?.map(([id, ...more]) => [ids.get(id) ?? id, ...more])
  return {
    state: encode([value, context, { ...rest, children, history: knownHistory(to, rest.history) }]),
    timers: keptTimers(
      record.timers,
      delaysOf(was, from.implementations.delays),
      delaysOf(is, to.implementations.delays),
    ),
    invocations: record.invocations.map(running => ({ ...running, id: ids.get(running.id) ?? running.id })),
    children: record.children,
  }
}

/** The new id of each invocation in progress, by its old id. */
function invokeIds({ invocations, children }: Parts, was: Nodes, is: Nodes): ReadonlyMap<string, string> {
  const olds = invokesOf(was)
  const { successors } = pair(olds, invokesOf(is), [({ id, name }) => `${id} ${name}`, ({ name }) => name])
  const ids = new Map<string, string>()
  for (const running of [...invocations, ...children]) {
    const old = olds.find(({ id }) => id === running.id)
    // What was spawned belongs to no state.
    if (old === undefined) continue
    const id = successors.get(old)?.id
    // The id of a child is part of its address, so it cannot change.
    if (id === undefined || (id !== running.id && !('tasks' in running)))
      throw new Error(
        `'${running.src}' is in progress, but its invoke was removed or cannot be told from a new one`,
      )
    ids.set(running.id, id)
  }
  return ids
}

/** Inline logic is named by its index in the state, which another invoke may take. So its id, or else the number of invokes, must stay too. */
function invokesOf(nodes: Nodes): { readonly id: string; readonly name: string }[] {
  return nodes.flatMap(({ invoke }) =>
    invoke.map(({ id, src }) => {
      if (!String(src).startsWith('xstate.invoke.')) return { id, name: String(src) }
      return { id, name: `${src} ${src === `xstate.invoke.${id}` ? invoke.length : id}` }
    }),
  )
}

function keptTimers(
  timers: readonly Timer[],
  olds: readonly Delay[],
  news: readonly Delay[],
): readonly Timer[] {
  const { successors, added } = pair(olds, news, SAME_DELAY)
  return timers.flatMap(timer => {
    if (!isAfterTimer(timer)) return timer
    const old = olds.find(({ id }) => id === timer.id)
    const next = old && successors.get(old)
    if (old !== undefined && next !== undefined) return movedTimer(timer, old, next)
    // Dropping the timer might lose a deadline, and keeping it might take the new transition too early.
    if (old === undefined || added.some(({ state }) => state === old.state))
      throw new Error(`its timer '${timer.id}' is running, but no 'after' has its delay or its target`)
    return []
  })
}
