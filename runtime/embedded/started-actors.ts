/**
 * Finds the root actors that were started by the work that a reset undoes. A key is used once, so the same `starts` would
 * fail with `AlreadyExists` when the actor comes to it again.
 */
import { type Address, childAddress, typeOf } from '../../actors/address.js'
import type { Command, InvocationToken } from '../../actors/command.js'
import type { JournalEntry } from '../../actors/commit.js'
import { UnavailableError } from '../../actors/errors.js'
import type { Journal } from '../../actors/journal.js'
import type { Limits } from '../../actors/limits.js'
import type { ActorRecord } from '../../actors/record.js'
import { isStartEntry, pinned } from '../engine/commit/history.js'
import type { ActorInstance } from '../engine/step/actor-instance.js'
import { replay } from '../engine/step/apply-command.js'
import type { Bindings } from '../engine/step/bindings.js'
import { continuing } from '../engine/step/restore.js'

interface HistoryDeps {
  readonly journal: Journal
  readonly bindings: Bindings
  readonly limits: Limits
  entries(address: Address, after: number): AsyncIterable<JournalEntry>
}

/** The addresses of those that cannot be started again, by the actor after `then` or by children that would run again. */
export async function startedSince(
  then: ActorInstance,
  now: ActorRecord,
  deps: HistoryDeps,
): Promise<Address[]> {
  const { address, position, children: childrenThen, epoch, incarnation } = then.record
  const isSameActor = incarnation === now.incarnation
  const running = isSameActor ? continuing(now, then.record.state) : new Set<number>()
  /** By the token of the step that waits. */
  const started = new Map<string, Address>()
  /** The actors to read, each with the position after which its entries are undone. */
  const undone = new Map<Address, number>(isSameActor && epoch === now.epoch ? [] : [[address, position]])
  for (const child of childrenThen)
    if (!running.has(child.epoch)) undone.set(childAddress(address, child.id), 0)
  for (const [actor, after] of undone)
    for await (const { entry, sends } of stepsOf(actor, actor === address ? then : undefined, deps)) {
      if (entry.position <= after) continue
      if (entry.command.kind === 'result') {
        const key = keyOf(entry.command.token)
        if (started.has(key) && leavesKeyAsItWas(entry.command, started.get(key)!, deps)) started.delete(key)
      }
      for (const sent of sends) {
        if (sent.kind === 'start' && sent.link !== undefined) started.set(keyOf(sent.link), sent.target)
        const isSpawn = sent.kind === 'operator' && sent.order.type === 'spawn'
        if (isSpawn && !undone.has(sent.target)) undone.set(sent.target, after)
      }
    }
  return [...new Set(started.values())]
}

/** Whether the start was refused, or the actor has ended in a way after which its definition lets it start again. */
function leavesKeyAsItWas(
  { outcome, commandId }: Extract<Command, { kind: 'result' }>,
  started: Address,
  { bindings }: HistoryDeps,
): boolean {
  if (/\.(refused|stillborn)$/.test(commandId)) return true
  const type = typeOf(started)
  const reopen = bindings.has(type) ? bindings.current(type).reopen : undefined
  return reopen === 'ended' || (reopen === 'failed' && outcome.status === 'error')
}

function keyOf({ actor, incarnation, epoch, task }: InvocationToken): string {
  return `${actor} ${incarnation} ${epoch} ${task}`
}

/** Replays an actor's entries after `from`, or all that are kept, as far as their code is registered. */
async function* stepsOf(
  address: Address,
  from: ActorInstance | undefined,
  { journal, bindings, limits, entries }: HistoryDeps,
): AsyncGenerator<{ readonly entry: JournalEntry; readonly sends: readonly Command[] }> {
  let instance = from
  for await (const entry of entries(address, from?.record.seq ?? 0)) {
    if (instance === undefined && !isStartEntry(entry)) continue
    try {
      const application = replay(instance, pinned(entry, journal), bindings, limits)
      if (application.kind !== 'applied') continue
      instance = application.instance
      yield application
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error
      instance = undefined
    }
  }
}
