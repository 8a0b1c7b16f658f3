/**
 * Watches the commits of all runtimes in this process. It remembers the record after every entry, and compares each
 * base of a pruned history with the record that the actor really had then.
 */
import { inspect, isDeepStrictEqual } from 'node:util'
import { joined } from '#actors/codec/split-bytes.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import type { Commit } from '#actors/model/commit.ts'
import { type ActorRecord, plainRecord } from '#actors/model/record.ts'
import { readableState } from '#machines/index.ts'
import type { OpenCommit } from '#runtime/core/engine/commit/open-commit.ts'
import { Retention } from '#runtime/core/engine/maintenance/retention.ts'
import type { Keep } from './service.ts'

export class Witness implements Disposable {
  readonly findings: string[] = []
  /** How many bases were stored. */
  bases = 0
  /** After an edit that no fingerprint sees, the manual does not promise that a base is right. */
  hasUnseenEdit = false
  readonly #keep: Keep
  readonly #records = new Map<string, ActorRecord>()
  readonly #lastSeqs = new Map<string, number>()
  readonly #committed = Retention.prototype.committed

  constructor(keep: Keep) {
    this.#keep = keep
    const [committed, watch] = [this.#committed, this.#watch.bind(this)]
    // A mock of node:test would hold on to every commit, also after its life has ended.
    Retention.prototype.committed = function (commit, open) {
      watch(commit, open)
      committed.call(this, commit, open)
    }
  }

  [Symbol.dispose](): void {
    Retention.prototype.committed = this.#committed
  }

  #watch({ removals }: Commit, open: OpenCommit): void {
    for (const { record } of open.stepped) {
      this.#records.set(`${record.address} ${record.seq}`, record)
      this.#lastSeqs.set(record.address, record.seq)
    }
    for (const base of removals?.bases ?? []) if (!isBuiltIn(base.address)) this.#check(base, open.now)
  }

  #check(base: ActorRecord, now: number): void {
    const { address, seq } = base
    const { entries = 1, ms = 0 } = this.#keep
    const real = this.#records.get(`${address} ${seq}`)!
    this.bases++
    if (seq > this.#lastSeqs.get(address)! - entries || real.at > now - ms)
      this.findings.push(`${address} was pruned up to entry ${seq}, which \`keep\` still covers`)
    if (this.hasUnseenEdit) return
    const [is, was] = [base, real].map(comparable) as [Record<string, unknown>, Record<string, unknown>]
    const field = Object.keys({ ...is, ...was }).find(name => !isDeepStrictEqual(is[name], was[name]))
    if (field === undefined) return
    const [stored, had] = [is, was].map(record =>
      inspect(record[field], { depth: 4, compact: true, breakLength: Infinity }),
    )
    this.findings.push(
      `the base of ${address} at entry ${seq} has the ${field} ${stored}, but the actor had ${had}`,
    )
  }
}

/** Attributes are left out, since they are computed with the present code. */
function comparable(record: ActorRecord): object {
  const { attributes: _, ...fields } = plainRecord(record)
  return { ...fields, state: readableState(joined(record.state)) }
}
