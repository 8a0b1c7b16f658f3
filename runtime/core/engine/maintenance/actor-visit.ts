/** Examines one actor for the deploy pass (deploy-pass.ts), and collects the warnings of that pass. */

import { toErrorValue } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { hasOtherNames } from '#machines/index.ts'
import type { HostLogger } from '../../util/default-logger.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import { unadoptedWorkOf } from '../step/code-changes/added-work.ts'
import { hasKilledProcess, loadActor, problemOfLoaded } from '../step/code-changes/outdated-actors.ts'
import { notesOfLoaded } from '../verify/waiting-run.ts'

type VisitDeps = Pick<ShardOptions, 'journal' | 'bindings'>

const CAUSES_MAX = 100
const NAMED_ACTORS_MAX = 20

/** What actors miss of an edit although they continue. Each cause is logged once, with the number of its actors. */
export class PassWarnings {
  readonly #byCause = new Map<string, { affected: number; readonly actors: Address[] }>()

  add(address: Address, cause: string): void {
    if (this.#byCause.size >= CAUSES_MAX && !this.#byCause.has(cause)) return
    const found = this.#byCause.getOrInsert(cause, { affected: 0, actors: [] })
    if (++found.affected <= NAMED_ACTORS_MAX) found.actors.push(address)
  }

  log(logger: HostLogger): void {
    for (const [cause, found] of this.#byCause)
      logger.warn(found, `${cause}. 'perdure verify --waiting' names the actors`)
    this.#byCause.clear()
  }
}

export interface Visit {
  readonly record: ActorRecord
  /** The actor as fitted to the present code, unless the visit has not loaded it. */
  readonly actor?: ActorInstance
  /** Whether the actor needs the operation `adoptEdit`. */
  readonly needsAdoption: boolean
}

/**
 * Returns undefined if the actor is left alone. It reads the journal, so that it fills no cache.
 * @param isSuspect whether a visit may have killed the process. No code of the actor runs here then.
 */
export function visit(
  address: Address,
  deps: VisitDeps,
  isSuspect: boolean,
  warnings: PassWarnings,
): Visit | undefined {
  try {
    const stored = deps.journal.read(address)
    if (stored?.record.status !== 'active' || hasKilledProcess(stored.record)) return undefined
    const { record, stale } = stored
    // If the newest record is damaged, only a step can rebuild it from the entries.
    if (isSuspect || stale !== undefined) return { record, needsAdoption: true }
    const actor = loadActor(record, deps.journal, deps.bindings)
    return { record, actor, needsAdoption: needsAdoption(record, actor, deps, warnings) }
  } catch (error) {
    warnings.add(address, `an actor cannot be loaded: ${toErrorValue(error).message}`)
    return undefined
  }
}

function needsAdoption(
  record: ActorRecord,
  actor: ActorInstance,
  deps: VisitDeps,
  warnings: PassWarnings,
): boolean {
  const problem = problemOfLoaded(actor)
  // An actor that is suspended or quarantined is listed already.
  if (problem !== undefined && problem.isWarning !== true) return record.quarantine === undefined
  for (const note of notesOfLoaded(actor, problem, deps.journal)) warnings.add(record.address, note)
  return (
    needsUpgradeNow(record, actor.binding.upgrade?.record) ||
    unadoptedWorkOf(actor, deps.bindings) !== undefined
  )
}

/** Whether the upgrade of an outdated actor cannot wait for that actor's next command. */
function needsUpgradeNow(stored: ActorRecord, fitted: ActorRecord | undefined): boolean {
  if (fitted === undefined) return false
  if ((stored.marks ?? fitted.marks) !== undefined) return true
  // The next edit is compared with the own fields that the actor has stored by then.
  if (fitted.ownFields !== stored.ownFields) return true
  // Only a rollback cancels a timer. The next edit would find no `after` for that timer, or would let it run on.
  if (fitted.timers.length < stored.timers.length) return true
  // After a rename, no attempt can begin under the stored name of its source. And a later version's `migrate` expects
  // the new names, but gets the stored state if the code that knows the rename is gone by then.
  return hasOtherNames(joined(stored.state), joined(fitted.state))
}
