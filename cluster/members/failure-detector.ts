/**
 * Which members are alive, and the removal of those that are not. A member is alive while its key is in the bucket of members. If
 * a key's revision has not changed for `leaseMs` since it was first seen here, the key is removed on condition that it still has
 * that revision. So a death happens once, in one order for everybody, and the member's next heartbeat is refused
 * (lease-renewal.ts).
 *
 * Invariant: a member that is cut off removes nobody. Silence counts only while this member's own heartbeats come back through
 * the watch; after a gap in them the wait restarts for all.
 */

import type { Limits } from '../../actors/limits/limits.js'
import type { Clock } from '../../actors/ports/clock.js'
import { type BucketDeps, BucketView, type Seen } from './bucket-view.js'
import { isRevisionConflict, REMOVED_FOR } from './buckets.js'
import { instant } from './lease-cell.js'
import { beganBy, isOfBucket, type MemberRecord, readMember, sessionOf } from './member-record.js'
import {
  FormatAgreement,
  mayOwn,
  readWrittenFormat,
  WRITTEN_FORMAT,
  type WrittenFormat,
} from './written-format.js'

export interface FailureDetectorDeps
  extends Pick<BucketDeps<MemberRecord>, 'nc' | 'bucket' | 'replicas' | 'onTrouble'> {
  readonly clock: Clock
  readonly limits: Limits
  /** The id of this member. */
  readonly me: string
  /** The newest format that it reads. */
  readonly format: number
  /** A member came, left, or announces something else than before. */
  onChange(): void
  /** A heartbeat of this member came back through the watch. */
  onOwn(): void
}

export interface LivingMember {
  readonly record: MemberRecord
  readonly session: string
  /** When its last heartbeat was first seen here, by the steady clock of this process. */
  readonly observedMs: number
  /** Whether it may own shards. */
  readonly isFit: boolean
}

export class FailureDetector {
  readonly #deps: FailureDetectorDeps
  readonly #view: BucketView<MemberRecord | WrittenFormat>
  /** Which format may be written, and who reads it. */
  readonly formats: FormatAgreement
  #lastReported = ''
  #ownSeenMs = Number.NEGATIVE_INFINITY
  #fairSinceMs = 0
  #skewMs = 0
  #cancelJudge = (): void => undefined
  #isClosed = false

  constructor(deps: FailureDetectorDeps) {
    this.#deps = deps
    this.formats = new FormatAgreement(deps)
    this.#view = new BucketView({
      ...deps,
      checkMs: deps.limits.leaseMs / 3,
      decode: (key, bytes) => (key === WRITTEN_FORMAT ? readWrittenFormat(bytes) : readMember(key, bytes)),
      onChange: key => this.#changed(key),
    })
  }

  async open(): Promise<void> {
    await this.#view.open()
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#cancelJudge()
    return this.#view.close()
  }

  get members(): readonly LivingMember[] {
    return this.#beating.map(([id, seen]) => this.#member(id, seen))
  }

  get(id: string): LivingMember | undefined {
    const seen = this.#seen(id)
    return seen === undefined ? undefined : this.#member(id, seen)
  }

  get #beating(): [string, Seen<MemberRecord>][] {
    const entries = [...this.#view.entries] as [string, Seen<MemberRecord>][]
    return entries.filter(([key]) => key !== WRITTEN_FORMAT)
  }

  #seen(id: string): Seen<MemberRecord> | undefined {
    return this.#view.entries.get(id) as Seen<MemberRecord> | undefined
  }

  /** Whether that session of the member is over for everybody. Also false when this member cannot know yet. */
  isOver(id: string, session: string): boolean {
    if (this.get(id)?.session === session) return false
    return beganBy(session, this.#view.created, this.#view.seen)
  }

  /** Like `isOver`, but also true for a session that began in a former bucket. */
  isPast(id: string, session: string): boolean {
    return (
      this.get(id)?.session !== session &&
      (this.isOver(id, session) || !isOfBucket(session, this.#view.created))
    )
  }

  /** How far the clock of this process is ahead of the servers' at least, in ms; negative when it is behind. */
  get skewMs(): number {
    return this.#skewMs
  }

  /** When a heartbeat of this member last came back, by the steady clock. */
  get ownSeenMs(): number {
    return this.#ownSeenMs
  }

  /** The servers' time, as far as it is known. */
  get serverNowMs(): number | undefined {
    const own = this.#seen(this.#deps.me)
    return own === undefined ? undefined : own.createdMs + this.#deps.clock.elapsed() - own.observedMs
  }

  #member(id: string, { value, revision, observedMs }: Seen<MemberRecord>): LivingMember {
    const session = value.life ?? sessionOf(this.#view.created, revision)
    const isFit = mayOwn(value, this.formats.written)
    return { record: { ...value, id }, session, observedMs, isFit }
  }

  #changed(key: string | undefined): void {
    if (this.#isClosed) return
    const own = this.#seen(this.#deps.me)
    if (own !== undefined && own.revision > 0 && (key === this.#deps.me || key === undefined))
      this.#hearOwn(own)
    const { formats, members } = this
    const written = this.#view.entries.get(WRITTEN_FORMAT) as Seen<WrittenFormat> | undefined
    formats.judge(
      members.map(one => one.record),
      written,
      this.#view.kv,
    )
    const announced = members.map(({ record: { clock: _, life: __, ...about }, session }) => [about, session])
    const now = JSON.stringify([...announced.sort(), formats.mayWrite, written?.value])
    if (now !== this.#lastReported) {
      this.#lastReported = now
      this.#deps.onChange()
    }
    this.#judgeLater()
  }

  #hearOwn({ value, createdMs, observedMs }: Seen<MemberRecord>): void {
    const { wallMs } = instant()
    // If the clocks agree, the server stored it between the sending of the heartbeat and now.
    this.#skewMs = Math.max(0, value.clock - createdMs) - Math.max(0, createdMs - wallMs)
    if (observedMs - this.#ownSeenMs > this.#gapMsMax) this.#fairSinceMs = observedMs
    this.#ownSeenMs = Math.max(this.#ownSeenMs, observedMs)
    this.#deps.onOwn()
  }

  /** Two heartbeats. A member that does not see its own for longer is cut off. */
  get #gapMsMax(): number {
    return (this.#deps.limits.leaseMs * 2) / 3
  }

  #overdueMs(seen: Seen<MemberRecord>): number {
    const since = Math.max(seen.observedMs, this.#fairSinceMs)
    return this.#deps.clock.elapsed() - since - this.#deps.limits.leaseMs
  }

  #judgeLater(waitMsMin = 0): void {
    this.#cancelJudge()
    const { me, clock } = this.#deps
    const waits = this.#beating.filter(([id]) => id !== me).map(([, seen]) => -this.#overdueMs(seen))
    if (waits.length === 0) return
    this.#cancelJudge = clock.after(Math.max(waitMsMin, Math.min(...waits)), () => {
      this.#judge().catch((error: unknown) =>
        this.#deps.onTrouble(`could not remove an unresponsive member: ${String(error)}`),
      )
    })
  }

  async #judge(): Promise<void> {
    const { me, clock, limits } = this.#deps
    try {
      if (clock.elapsed() - this.#ownSeenMs > this.#gapMsMax) return
      for (const [id, seen] of this.#beating)
        if (id !== me && this.#overdueMs(seen) >= 0) await this.#remove(id, seen)
    } finally {
      if (!this.#isClosed) this.#judgeLater(limits.leaseMs / 12)
    }
  }

  async #remove(id: string, { revision }: Seen<MemberRecord>): Promise<void> {
    if (revision > 0) {
      try {
        await this.#view.kv.purge(id, { previousSeq: revision, ttl: REMOVED_FOR })
      } catch (error) {
        // The member has sent a heartbeat, or somebody else removed it: the watch will report it.
        if (isRevisionConflict(error)) return
        throw error
      }
    }
    if (this.#view.entries.get(id)?.revision === revision) this.#view.forget(id)
  }
}
