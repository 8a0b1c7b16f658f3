/**
 * Implements the verb `waitingRun`, which reads an active actor for the trial of changed code
 * (code-trial.ts).
 */

import { joined } from '../../../../actors/codec/split-bytes.js'
import type { Input } from '../../../../actors/contract/contract.js'
import type { WaitingRun } from '../../../../actors/contract/views.js'
import { type Address, childAddress, typeOf } from '../../../../actors/model/address.js'
import type { ActorLogic, ReplayProblem } from '../../../../actors/model/logic.js'
import type { Child } from '../../../../actors/model/record.js'
import type { Journal } from '../../../../actors/ports/journal.js'
import { itemsOf } from '../../../../actors/util/shared-list.js'
import { readerOf } from '../../../../machines/index.js'
import type { Bindings } from '../step/bindings.js'

/** The maximum number of children that are sampled for each actor and source name. */
const CHILDREN_MAX = 8

/** The logic of a root, or of a child with that path of names. Undefined if the definitions lack it. */
export function logicAt(
  bindings: Bindings,
  address: Address,
  { version, srcs }: Pick<WaitingRun, 'version' | 'srcs'>,
): ActorLogic | undefined {
  const type = typeOf(address)
  if (!bindings.hasVersion(type, version)) return undefined
  let { logic } = bindings.definitionOf(type, version)
  for (const src of srcs) {
    const source = logic.source(src)
    if (source?.kind !== 'child') return undefined
    logic = source.logic
  }
  return logic
}

/** Whether actors of the logic, or their descendants, are restored by a replay. */
export function mayReplay(logic: ActorLogic, seen = new Set<ActorLogic>()): boolean {
  if (logic.replayProblem !== undefined) return true
  if (seen.has(logic)) return false
  seen.add(logic)
  return (logic.sourceNames ?? []).some(name => {
    const source = logic.source(name)
    return source?.kind === 'child' && mayReplay(source.logic, seen)
  })
}

export function replayProblemOf(
  logic: ActorLogic,
  address: Address,
  state: Uint8Array | undefined,
): ReplayProblem | undefined {
  return state && logic.replayProblem?.(logic.decode(state), address)
}

/** The verb `waitingRun`. It reads the journal, so that a trial fills no cache. */
export function waitingRunOf(
  { address, withReplay }: Input<'waitingRun'>,
  { journal, bindings }: { readonly journal: Journal; readonly bindings: Bindings },
): WaitingRun | undefined {
  const record = journal.read(address)?.record
  if (record?.status !== 'active') return undefined
  const run = { version: record.version, srcs: record.child?.srcs ?? [] }
  const state = replayable(joined(record.state))
  if (withReplay !== true) return { ...run, state, children: someChildren(address, itemsOf(record.children)) }
  const logic = logicAt(bindings, address, run)
  const problem = logic && replayProblemOf(logic, address, state)
  const isBroken = logic === undefined || (problem !== undefined && problem.isWarning !== true)
  return { ...run, children: [], isBroken }
}

/** The state, if it has recorded steps. */
export function replayable(state: Uint8Array | undefined): Uint8Array | undefined {
  return state !== undefined && readerOf(state)?.isReplayable(state) ? state : undefined
}

function someChildren(parent: Address, children: readonly Child[]): Address[] {
  return [...new Set(children.map(({ src }) => src))]
    .flatMap(src => evenlySpaced(children.filter(child => child.src === src)))
    .map(({ id }) => childAddress(parent, id))
}

/** Picks up to `CHILDREN_MAX` evenly spaced items, including the first and the last. */
export function evenlySpaced<Item>(items: readonly Item[]): readonly Item[] {
  if (items.length <= CHILDREN_MAX) return items
  const step = (items.length - 1) / (CHILDREN_MAX - 1)
  return Array.from({ length: CHILDREN_MAX }, (_, index) => items[Math.round(index * step)]!)
}
