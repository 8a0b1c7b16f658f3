/**
 * Renews this member's lease, which is its key in the members bucket. When to send a heartbeat is decided in
 * heartbeat-worker.ts.
 *
 * Each heartbeat writes the key, on condition that the key still has the revision of the previous heartbeat. Another
 * member removes a silent member's key under the same condition (failure-detector.ts). If a heartbeat and a removal
 * race, only one of them succeeds. So an acknowledged heartbeat proves that nobody has removed this member, however
 * long it was silent.
 *
 * Invariant: a lease is valid only once its write is acknowledged, and its time counts from the moment before that
 * write was sent.
 */
import type { KV, KvEntry } from '@nats-io/kv'
import { UnavailableError } from '#actors/errors/errors.ts'
import { isRevisionConflict, REMOVED_FOR } from './buckets.ts'
import { failureText } from './failure-text.ts'
import { instant, type LeaseCell } from './lease-cell.ts'
import { type MemberInfo, type MemberRecord, readMember, sessionOf } from './member-record.ts'

/** A session lasts from a member's first heartbeat to the removal of its key. */
export interface MemberSession {
  readonly name: string
  /** How many sessions this process had lost before it began. */
  readonly losses: number
}

export interface RenewalDeps {
  readonly kv: KV
  readonly cell: LeaseCell
  /** How long a reply is waited for. */
  readonly replyTimeoutMs: number
  onSession(session: MemberSession): void
  onLost(reason: string): void
  /** Another process has taken the key and renews it. No heartbeat is sent after this. */
  onReplaced?(by: MemberInfo): void
}

const STALE_READS_MAX = 3
/** How many heartbeats fit in a lease. Their interval is `replyTimeoutMs`. */
const BEATS_PER_LEASE = 3

export class LeaseRenewal {
  readonly #deps: RenewalDeps
  #about: MemberInfo
  /** The revision that the key must have for the next heartbeat to succeed. 0 means that the key must not exist. */
  #revision = 0
  #session: string | undefined
  #staleReads = 0
  /** The first heartbeat of another process that was found under this member's key, and when. */
  #rival: { readonly revision: number; readonly seenNs: bigint } | undefined
  #isReplaced = false

  constructor(deps: RenewalDeps, about: MemberInfo) {
    this.#deps = deps
    this.#about = about
  }

  /** Sets what the next heartbeats announce. */
  announce(about: MemberInfo): void {
    this.#about = about
  }

  /**
   * Sends one heartbeat. Returns whether the lease was renewed; if not, the next may be sent at once.
   * @throws UnavailableError when no server replied: the outcome is unknown.
   */
  async beat(): Promise<boolean> {
    const { kv, cell, replyTimeoutMs } = this.#deps
    const key = this.#about.id
    if (this.#isReplaced) return false
    if (this.#session === undefined) {
      const found = await kv.get(key)
      // At the start of the process, unique-id.ts has checked that no running member has this id, so an existing key is
      // overwritten. After a lost lease, the key may belong to another process that has started since.
      if (cell.losses > 0 && this.#yieldsTo(found)) return false
      this.#rival = undefined
      this.#revision = found?.revision ?? 0
    }
    const begun = instant()
    try {
      this.#revision = await kv.put(key, this.#bytes(begun.wallMs), {
        previousSeq: this.#revision,
        timeout: replyTimeoutMs,
      })
    } catch (error) {
      if (!isRevisionConflict(error))
        throw new UnavailableError(`member ${key}: its heartbeat was not acknowledged: ${failureText(error)}`)
      await this.#conflict()
      return false
    }
    const isFirst = this.#session === undefined
    this.#session ??= sessionOf((await kv.status()).streamInfo.created, this.#revision)
    // Before the main thread is notified: if it found no valid lease, it would wait for the next heartbeat.
    cell.renewed(begun)
    if (isFirst) this.#deps.onSession({ name: this.#session, losses: cell.losses })
    return true
  }

  /**
   * Returns whether this member must leave its key to another process with the same id. If both took the key back each
   * time, that would never end. So this member waits for one lease, and gives up for good if the other process renews
   * the key meanwhile. Otherwise it overwrites the key.
   */
  #yieldsTo(found: KvEntry | null): boolean {
    const record = found?.operation === 'PUT' ? readMember(found.key, found.value) : undefined
    if (found === null || record === undefined || this.#isMine(record)) return false
    const { steadyNs } = instant()
    this.#rival ??= { revision: found.revision, seenNs: steadyNs }
    // The other process has not been seen to renew the key, so this member waits out the lease. A revision up to this
    // member's own last one is no renewal either: a replica that lags may show heartbeats of an earlier process.
    if (found.revision <= Math.max(this.#rival.revision, this.#revision))
      return Number(steadyNs - this.#rival.seenNs) / 1e6 < BEATS_PER_LEASE * this.#deps.replyTimeoutMs
    this.#isReplaced = true
    this.#deps.onReplaced?.(record)
    return true
  }

  /** Removes the key, if it still belongs to this session. */
  async end(): Promise<void> {
    if (this.#session === undefined) return
    this.#deps.cell.lost()
    this.#session = undefined
    const previousSeq = this.#revision
    await this.#deps.kv.purge(this.#about.id, { previousSeq, ttl: REMOVED_FOR }).catch((error: unknown) => {
      if (!isRevisionConflict(error)) throw error
    })
  }

  /**
   * Handles a heartbeat that was refused because the key has another revision. If that revision is an earlier write of
   * this member whose reply was lost, the session goes on. If another process has written or removed the key, the lease
   * is lost.
   */
  async #conflict(): Promise<void> {
    const found = await this.#deps.kv.get(this.#about.id)
    // The read shows no newer revision, so it may come from a replica that lags. The next heartbeats try again, but
    // only a few times, since the revision stays behind for good if the bucket's stream was truncated.
    if (found !== null && found.revision <= this.#revision && ++this.#staleReads < STALE_READS_MAX) return
    this.#staleReads = 0
    const record = found?.operation === 'PUT' ? readMember(found.key, found.value) : undefined
    if (found !== null && record !== undefined && this.#session !== undefined && this.#isMine(record)) {
      this.#revision = found.revision
      return
    }
    // The refused heartbeat was to begin a session, so there is no lease to lose.
    if (this.#session === undefined) return
    this.#session = undefined
    this.#deps.cell.lost()
    this.#deps.onLost(
      record === undefined
        ? 'its key was removed: other members considered it dead, or the bucket was recreated'
        : `another process uses the same id: ${record.program} on ${record.host}, pid ${record.pid}`,
    )
  }

  #isMine(record: MemberRecord): boolean {
    const { since, host, pid } = this.#about
    return record.since === since && record.host === host && record.pid === pid
  }

  #bytes(clock: number): string {
    const record: MemberRecord = {
      ...this.#about,
      clock,
      life: this.#session,
    }
    return JSON.stringify(record)
  }
}
