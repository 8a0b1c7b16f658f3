/**
 * Finds the members that can take over the shards of a stopping member at once. A stopping member begins no activities,
 * so its shards must not wait for their assigned owners, which may have to copy a whole history first. Each shard goes
 * to a member that already follows it, usually its standby. The assigned owner asks that member for the shard later.
 *
 * Invariant: a successor has caught up with the position that the shard had when the search began. So a shard that no
 * other member could serve yet goes on taking commands here.
 */

import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { sleep } from '#actors/ports/timers.ts'
import type { ClusterClient, ClusterLayout, LogFloors, Membership } from '#cluster/index.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { copiesOf } from './api/member-replies.ts'
import type { LocalShard } from './api/member-verbs.ts'
import type { MemberShard } from './shards/member-shard.ts'

export interface SuccessorsDeps {
  /** The member's data directory. */
  readonly path: string
  readonly layout: ClusterLayout
  readonly client: ClusterClient
  readonly membership: Membership
  readonly floors: Pick<LogFloors, 'get'>
  readonly clock: Clock
  readonly limits: Limits
}

interface StoppingMember {
  /** The shards that are open. */
  shards(): readonly MemberShard[]
  /** Called after each round of the search. */
  onChange(): void
}

type OtherCopy = LocalShard & { readonly member: string }

export class Successors {
  readonly #deps: SuccessorsDeps
  readonly #member: StoppingMember
  readonly #found = new Map<number, string>()
  /** For each shard, the position that its successor must have reached. A busy owner is always a little ahead. */
  readonly #positions = new Map<number, number>()

  constructor(deps: SuccessorsDeps, member: StoppingMember) {
    this.#deps = deps
    this.#member = member
  }

  /** The successor of each shard that can be handed over now. It is empty unless the search runs. */
  get found(): ReadonlyMap<number, string> {
    return this.#found
  }

  /** Whether each history in this member's directory is also on a member that stays. It is false if that is unknown. */
  async haveAllHistories(): Promise<boolean> {
    const copies = await this.#otherCopies()
    const isElsewhere = async (number: number) => {
      const floor = await this.#deps.floors.get(number)
      // A journal that is closed, for example because it is being replaced, is assumed to have the whole history.
      const journal = this.#member.shards().find(shard => shard.number === number)?.journal
      const historyFrom = journal?.historyFrom ?? 1
      // A new copy looks complete while it is empty. A copy that ends before the log's floor is about to be replaced.
      const positionMin = floor?.position ?? Math.min(1, journal?.position ?? 0)
      return copies.some(
        copy => copy.shard === number && startOf(copy) <= historyFrom && copy.position >= positionMin,
      )
    }
    const results = await Promise.all(
      shardsIn(this.#deps.path).map(shard => isElsewhere(shard).catch(() => false)),
    )
    return results.every(Boolean)
  }

  /** Looks for successors in rounds until `drain` has ended, and returns the result of `drain`. */
  async searchDuring<Result>(drain: Promise<Result>): Promise<Result> {
    const { clock, limits } = this.#deps
    let isOver = false
    const search = async () => {
      while (!isOver) {
        const copies = await this.#otherCopies()
        if (isOver) return
        this.#choose(copies)
        this.#member.onChange()
        await sleep(clock, limits.clusterRetryMs)
      }
    }
    try {
      await Promise.race([drain, search()])
      return await drain
    } finally {
      isOver = true
      this.#found.clear()
    }
  }

  #choose(copies: readonly OtherCopy[]): void {
    const { membership } = this.#deps
    this.#found.clear()
    for (const { number, journal, isOwned } of this.#member.shards()) {
      if (!isOwned || journal === undefined) continue
      const position = this.#positions.getOrInsert(number, journal.position)
      const assigned = membership.assignedTo(number)
      // The members do not know of the stop yet, and would give the shard back.
      if (assigned.includes(membership.id)) continue
      const rank = ({ member }: OtherCopy) =>
        assigned.includes(member) ? assigned.indexOf(member) : assigned.length
      // The longest history comes first. Among equal ones, the assigned owner saves the shard a second move.
      const [successor] = copies
        .filter(copy => copy.shard === number && copy.position >= position)
        .sort((a, b) => startOf(a) - startOf(b) || rank(a) - rank(b))
      if (successor !== undefined) this.#found.set(number, successor.member)
    }
  }

  /**
   * The working copies on the other members that may own shards. A member that does not reply has none. A journal that
   * was last written in an earlier incarnation of the log does not count, since it may have to be replaced.
   */
  async #otherCopies(): Promise<OtherCopy[]> {
    const { membership, layout } = this.#deps
    const others = membership
      .members()
      .filter(({ id, draining, skewed }) => id !== membership.id && !draining && !skewed)
      .map(({ id }) => id)
    return (await copiesOf(this.#deps, others))
      .filter(({ storageProblem }) => storageProblem === undefined)
      .flatMap(({ member, copies }) => copies.map(copy => ({ ...copy, member })))
      .filter(
        ({ role, incarnation = layout.incarnation }) =>
          role !== 'broken' && incarnation === layout.incarnation,
      )
  }
}

/** The position at which a copy's history begins. */
function startOf({ historyFrom = 1 }: OtherCopy): number {
  return historyFrom
}
