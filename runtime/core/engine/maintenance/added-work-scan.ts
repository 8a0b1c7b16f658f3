/**
 * Finds the waiting actors to which an edit has added a timer or an `invoke` (step/code-changes/added-work.ts). An idle actor gets no
 * command that would bring it up to date, so the scan sends it the operation `adoptEdit`. It writes nothing for any
 * other actor.
 *
 * After a change of a version's code, each start of the shard reads all active actors of that version, until such a
 * scan has found nothing. From then on, a start tries only a sample of the waiting workflows. That is needed because
 * an edit of a helper or a constant can add a timeout without changing the source text of the definition.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Behavior } from '#actors/model/definition.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { ListedActor } from '#actors/ports/journal.ts'
import type { Chooser, Extension, Host } from '../commit/extension.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { unadoptedWorkOf } from '../step/code-changes/added-work.ts'
import { loadActor } from '../step/code-changes/outdated-actors.ts'
import { operationAfter } from '../step/own-operation.ts'
import { lastSourceChange } from '../verify/allowed-changes.ts'
import { listAll } from '../verify/list-all.ts'
import { mayReplay } from '../verify/waiting-run.ts'

type ScanDeps = Pick<ShardOptions, 'journal' | 'bindings' | 'clock' | 'logger'>

const PAGE_ROWS = 64
/** Actors that are read in one turn. Each may need the replay of a workflow. */
const ACTORS_PER_TURN = 8
/** The scan waits while this many internal commands are queued, so that it does not hold up timers and results. */
const QUEUED_COMMANDS_MAX = 64
/** A sample has this many runs of each waiting point, out of the first `SAMPLED_ROWS_MAX` actors. */
const SAMPLED_RUNS = 4
const SAMPLED_ROWS_MAX = 1_024
/**
 * During a rolling deploy, a shard can go to a member with the old code and come back. So only a scan that begins this
 * long after the deploy shows that no actor is left.
 */
const ROLLOUT_MS = 3_600_000

export class AddedWorkScan implements Extension {
  readonly #deps: ScanDeps
  readonly #host: Host
  readonly #poisonDetector: Chooser | undefined
  /** Yields after each actor that it has read. Undefined once the scan is complete. */
  #scan: Generator<void> | undefined

  constructor(deps: ScanDeps, host: Host, poisonDetector: Chooser | undefined) {
    this.#deps = deps
    this.#host = host
    this.#poisonDetector = poisonDetector
    const { bindings, journal } = deps
    const versions = journal
      .counts()
      .filter(({ type, status, count }) => status === 'active' && count > 0 && bindings.types.includes(type))
      .filter(({ type, version }) => bindings.hasVersion(type, version))
      .map(({ type, version }) => bindings.definitionOf(type, version))
      .filter(definition => this.#changeOf(definition) !== undefined || mayReplay(definition.logic))
    if (versions.length === 0) return
    this.#scan = this.#scanVersions(versions)
  }

  get canAdvance(): boolean {
    if (this.#scan === undefined) return false
    // After a crash, the poison detector counts each run of an actor's code. A replay from here would not be counted.
    if (this.#host.isPaused || this.#poisonDetector?.isActive) return false
    return this.#host.waiting.internal < QUEUED_COMMANDS_MAX
  }

  advance(): void {
    try {
      for (let count = 0; count < ACTORS_PER_TURN && this.canAdvance; count++)
        if (this.#scan?.next().done) this.#scan = undefined
    } catch (error) {
      this.#scan = undefined
      this.#deps.logger.warn(
        { error: toErrorValue(error) },
        'the waiting actors could not be searched for added timers, so the next start searches again',
      )
    }
  }

  /** Returns a text that identifies the last change of the version's code, or undefined if there was none. */
  #changeOf(definition: Behavior): string | undefined {
    const { bindings, journal } = this.#deps
    const { builds = [] } = bindings.stateOf(definition.type, definition.version) ?? {}
    const position = lastSourceChange(definition, journal)
    return builds.length > 1 || position > 0 ? `${builds.length} ${position}` : undefined
  }

  *#scanVersions(versions: readonly Behavior[]): Generator<void> {
    const { journal, clock } = this.#deps
    for (const definition of versions) {
      const { type, version } = definition
      const change = this.#changeOf(definition)
      const doneKey = `${version} adopted ${change}`
      if (change === undefined || journal.getMetadata(type, doneKey) !== undefined) {
        if (mayReplay(definition.logic) && (yield* this.#hasWorkInSample(definition)))
          yield* this.#scanAll(definition)
        continue
      }
      const deployedAt = Number(
        journal.putMetadataOnce(type, `${version} edited ${change}`, `${clock.now()}`),
      )
      const isRolledOut = clock.now() - deployedAt >= ROLLOUT_MS
      const foundCount = yield* this.#scanAll(definition)
      if (isRolledOut && foundCount === 0) journal.putMetadataOnce(type, doneKey, '')
    }
  }

  /** Sends `adoptEdit` to each actor that needs it, and returns their number. */
  *#scanAll(definition: Behavior): Generator<void, number> {
    let count = 0
    for (const listed of this.#activeActors(definition)) {
      const record = this.#recordWithWork(listed)
      if (record !== undefined) {
        count++
        this.#host.submit(operationAfter(record, 'edit', { type: 'adoptEdit' }))
      }
      yield
    }
    return count
  }

  *#hasWorkInSample(definition: Behavior): Generator<void, boolean> {
    const countsByPoint = new Map<string, number>()
    let rows = 0
    for (const listed of this.#activeActors(definition)) {
      if (++rows > SAMPLED_ROWS_MAX) break
      const point = JSON.stringify([listed.value, listed.tags])
      const count = countsByPoint.get(point) ?? 0
      if (count === SAMPLED_RUNS) continue
      countsByPoint.set(point, count + 1)
      if (this.#recordWithWork(listed) !== undefined) return true
      yield
    }
    return false
  }

  /** Lists the roots and their descendants. */
  #activeActors({ type, version }: Behavior): Iterable<ListedActor> {
    return listAll(this.#deps.journal, { type, version, status: 'active', after: '', limit: PAGE_ROWS })
  }

  /** Returns the actor's record if `adoptEdit` would change it. It reads the journal, so that it fills no cache. */
  #recordWithWork({ address }: ListedActor): ActorRecord | undefined {
    const { journal, bindings } = this.#deps
    try {
      const stored = journal.read(address)
      if (stored === undefined || stored.stale !== undefined) return undefined
      const { record } = stored
      const actor = loadActor(record, journal, bindings)
      const { upgrade } = actor.binding
      const hasOtherMarks = upgrade !== undefined && (record.marks ?? upgrade.record.marks) !== undefined
      return hasOtherMarks || unadoptedWorkOf(actor, bindings) !== undefined ? record : undefined
    } catch {
      // The actor cannot be loaded, which its next command reports.
      return undefined
    }
  }
}
