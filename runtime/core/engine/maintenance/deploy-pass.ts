/**
 * The **deploy pass** visits every active actor of a shard in the background, since an idle actor gets no command that
 * would show whether new code fits it. An actor that cannot continue, or to which an edit has added work, gets the
 * operation `adoptEdit` (commit/code-changes.ts). Nothing is committed for any other actor.
 *
 * To fit an actor to an edit is the costly part of a visit. So the pass hands the fitted actor on to the step of
 * `adoptEdit`, and to the backfill of the index (attribute-backfill.ts).
 *
 * Nothing shows whether a helper or a constant has changed, so each start of the shard counts as a deploy. The pass
 * stores how far it has come. After a restart it continues from there, and then visits the actors before that place
 * again, because the restart may have brought other code.
 *
 * A visit runs users' code, which may kill the process. Suppose the replay of one workflow uses up the memory:
 * 1. The pass stores its place before the page with that workflow, and the process dies.
 * 2. The next process stores that it follows a kill at this place, and dies too.
 * 3. The third process sends `adoptEdit` to all actors of the page without looking at them. The poison detector counts
 *    the crashes of these commands, and `adoptEdit` suspends the actor whose command reaches its last attempt.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { DeployPassView } from '#actors/contract/system.ts'
import { type Address, parentOf, typeOf } from '#actors/model/address.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { ListedActor, PassProgress } from '#actors/ports/journal.ts'
import type { ActorCache } from '../commit/actor-cache.ts'
import { SUSPECT } from '../commit/code-changes.ts'
import type { Extension, Host } from '../commit/extension.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import type { PoisonDetector } from '../recovery/poison-detector.ts'
import { operationAfter } from '../step/own-operation.ts'
import { PassWarnings, visit } from './actor-visit.ts'
import type { AttributeBackfill } from './attribute-backfill.ts'
import { PassPace } from './pass-pace.ts'

type PassDeps = Pick<ShardOptions, 'journal' | 'bindings' | 'clock' | 'logger' | 'deploy' | 'hosts'>

/** The parts of the shard that would otherwise load a visited actor again. */
interface Receivers {
  readonly cache: Pick<ActorCache, 'offer'>
  readonly attributeBackfill: Pick<AttributeBackfill, 'noteLoaded'>
}

/** The active actors of one version whose addresses come after `after`, up to and including `upTo`. */
interface Stretch extends Omit<PassProgress, 'kills'> {
  readonly kills?: number
  readonly upTo?: Address
}

const PAGE_ROWS = 64
/** The pass waits while this many internal commands are queued, so that it does not hold up timers and results. */
const QUEUED_COMMANDS_MAX = 64
/** How often the pass asks whether another member still has a version that this one lacks. */
const ANNOUNCEMENT_CHECK_MS = 1_000

export class DeployPass implements Extension {
  readonly #deps: PassDeps
  readonly #host: Host
  readonly #poisonDetector: PoisonDetector | undefined
  readonly #receivers: Receivers
  readonly #pace: PassPace
  readonly #warnings = new PassWarnings()
  readonly #since: number
  /** The numbers of root actors that were active at the start, and that have been visited. */
  readonly #total: number
  #visited = 0
  #hasStoredProgress = false
  #isStoringProgress = false
  /** Set while the pass rests. */
  #cancelRest: (() => void) | undefined
  /** What remains to be visited, in order. */
  #stretches: Stretch[]
  /** Yields after each small piece of work. Undefined once the pass has ended. */
  #work: Generator<void> | undefined

  constructor(deps: PassDeps, host: Host, poisonDetector: PoisonDetector | undefined, receivers: Receivers) {
    const { bindings, journal, clock } = deps
    this.#deps = deps
    this.#host = host
    this.#poisonDetector = poisonDetector
    this.#receivers = receivers
    this.#pace = new PassPace(deps)
    this.#since = clock.now()
    const counts = journal.counts().filter(({ type, count }) => count > 0 && bindings.types.includes(type))
    this.#total = counts.reduce((sum, { status, count }) => (status === 'active' ? sum + count : sum), 0)
    // A version without active roots is searched too, since the child of an ended root may still run its clean-up.
    const versions = new Map(counts.map(({ type, version }) => [`${type}@${version}`, { type, version }]))
    this.#stretches = tourFrom(
      journal.passProgress(),
      [...versions.values()].map(version => ({ ...version, after: '' })),
    )
    if (this.#stretches.length > 0) this.#work = this.#visitAll()
  }

  /** The progress, or undefined once the pass has ended. */
  view(): DeployPassView | undefined {
    if (this.#work === undefined || this.#total === 0) return undefined
    const awaited = this.#stretches.filter(stretch => this.#isElsewhere(stretch))
    return {
      since: this.#since,
      visited: Math.min(this.#visited, this.#total),
      total: this.#total,
      elsewhere: [...new Set(awaited.map(({ type, version }) => `${type}@${version}`))],
    }
  }

  /** Whether the pass is at work on the actor's version, and has yet to finish the page with that actor. */
  isApproaching({ address, version }: ListedActor): boolean {
    if (this.#work === undefined || this.#host.isPaused) return false
    const stretch = this.#presentStretch()
    if (stretch?.type !== typeOf(address) || stretch.version !== version) return false
    return stretch.after < address && address <= (stretch.upTo ?? address)
  }

  get canAdvance(): boolean {
    if (this.#work === undefined || this.#cancelRest !== undefined || this.#host.isPaused) return false
    // A visit that killed the process before its place was stored would be repeated at every start.
    if (this.#isStoringProgress) return false
    // If a visit killed the process now, the poison detector would blame the commands that it has marked.
    if (this.#poisonDetector?.hasMarkedCommands) return false
    return this.#host.waiting.internal < QUEUED_COMMANDS_MAX
  }

  advance(): void {
    if (!this.canAdvance) return
    const queuedBefore = this.#host.waiting.internal
    this.#pace.beginSlice()
    try {
      do {
        if (this.#work?.next().done) this.#work = undefined
      } while (this.#pace.continuesSlice() && this.canAdvance)
    } catch (error) {
      this.#work = undefined
      this.#deps.logger.warn(
        { error: toErrorValue(error) },
        'the pass over the waiting actors has failed, and continues at the next start',
      )
    }
    if (this.#work === undefined || this.#cancelRest !== undefined) return
    const restMs = this.#pace.endSlice(this.#host.waiting.internal > queuedBefore)
    if (restMs > 0) this.#rest(restMs)
  }

  committed(commit: Commit): void {
    if (this.#work !== undefined) this.#pace.noteCommit(commit)
  }

  stop(): void {
    this.#cancelRest?.()
  }

  #rest(forMs: number): void {
    const { clock } = this.#deps
    this.#cancelRest = (clock.inBackground ?? clock.after).call(clock, forMs, () => {
      this.#cancelRest = undefined
      this.#host.wake()
    })
  }

  /** Whether the version is not missing, although this member lacks it. Its actors wait for a member that has it. */
  #isElsewhere({ type, version }: Stretch): boolean {
    const { bindings, deploy } = this.#deps
    return !bindings.hasVersion(type, version) && deploy?.isAnnounced(type, version) === true
  }

  #presentStretch(): Stretch | undefined {
    return this.#stretches.find(stretch => !this.#isElsewhere(stretch))
  }

  *#visitAll(): Generator<void> {
    while (this.#stretches.length > 0) {
      const next = this.#presentStretch()
      if (next === undefined) {
        this.#warnings.log(this.#deps.logger)
        this.#rest(ANNOUNCEMENT_CHECK_MS)
        yield
        continue
      }
      const remainder = yield* this.#visitPage(next)
      this.#stretches = this.#stretches.flatMap(stretch => (stretch === next ? (remainder ?? []) : stretch))
    }
    this.#warnings.log(this.#deps.logger)
    if (this.#hasStoredProgress || this.#deps.journal.passProgress() !== undefined)
      void this.#store(undefined)
  }

  async #store(progress: PassProgress | undefined): Promise<void> {
    this.#hasStoredProgress = true
    this.#isStoringProgress = true
    // The pass goes on without its place, as on a full disk. The next commit reports what is wrong with the journal.
    await this.#deps.journal.storePassProgress(progress).catch(() => {})
    this.#isStoringProgress = false
    this.#host.wake()
  }

  /** Visits the first actors of a stretch, and returns what remains of that stretch. */
  *#visitPage(stretch: Stretch): Generator<void, Stretch | undefined> {
    const { journal } = this.#deps
    const { type, version, after, upTo } = stretch
    const listed = yield* journal.listing({ type, version, status: 'active', after, limit: PAGE_ROWS })
    const page = listed.filter(({ address }) => upTo === undefined || address <= upTo)
    if (page.length === 0) return undefined
    // Only the stretch at which the previous process has left the pass has `kills`.
    const kills = this.#poisonDetector !== undefined && stretch.kills !== undefined ? stretch.kills + 1 : 0
    void this.#store({ type, version, after, kills })
    yield
    const isSuspect = kills > 1
    for (const row of page) {
      this.#visitActor(row, isSuspect)
      // The commands of a suspected page are queued together, so that the poison detector marks them all.
      if (!isSuspect) yield
    }
    if (page.length < PAGE_ROWS) return undefined
    return { type, version, after: page.at(-1)!.address, ...(upTo !== undefined && { upTo }) }
  }

  #visitActor(listed: ListedActor, isSuspect: boolean): void {
    if (parentOf(listed.address) === undefined) this.#visited++
    const visited = visit(listed.address, this.#deps, isSuspect, this.#warnings)
    if (visited === undefined) return
    const { record, actor, needsAdoption } = visited
    if (actor !== undefined) this.#receivers.attributeBackfill.noteLoaded(listed, actor)
    if (!needsAdoption) return
    if (actor !== undefined) this.#receivers.cache.offer(actor, this.#deps.clock.now())
    this.#host.submit(operationAfter(record, isSuspect ? SUSPECT : 'edit', { type: 'adoptEdit' }))
  }
}

/** Orders the work so that it begins where an unfinished pass has stopped, and ends at that place. */
function tourFrom(stopped: PassProgress | undefined, versions: readonly Stretch[]): Stretch[] {
  const at = versions.findIndex(({ type, version }) => type === stopped?.type && version === stopped.version)
  if (stopped === undefined || at === -1) return [...versions]
  const before = { ...versions[at]!, upTo: stopped.after }
  return [stopped, ...versions.slice(at + 1), ...versions.slice(0, at), before]
}
