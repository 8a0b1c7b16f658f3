/**
 * Records which members have a journal of each shard, and where its history begins. The record outlasts a member's
 * process. So an owner that lacks the beginning of a history can tell whether a stopped member has it.
 *
 * A stopped member can bring a history back only while the log continues its journal. So the shard's log must not be
 * purged until that member has returned, or an operator has accepted the loss.
 */

import type { MissingHistory } from '#actors/contract/problems.ts'
import { coalesced } from '#actors/util/coalesced.ts'
import type {
  ClusterClient,
  ClusterDeps,
  ClusterMetadata,
  LogFloor,
  LogFloors,
  Membership,
} from '#cluster/index.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { copiesIn, copiesOf } from '../api/member-replies.ts'
import type { KeptShard } from '../shards/checkpoint-keeper.ts'

const KEY = 'history-holders'
/** A shard has an owner and a standby. So a stopped member is forgotten once two later ones have its history. */
const HOLDERS_KEPT = 2

interface Holder {
  readonly member: string
  /** For each shard of which the member has a journal, the position at which that journal's history begins. */
  readonly histories: Readonly<Record<number, number>>
  /** The log's last sequence when the member was found to have stopped. Its journals end at that sequence or before. */
  readonly stoppedBy?: number | undefined
}

interface StoredHolders {
  /** The incarnation of the log. A recreated log does not continue the journals of the earlier one. */
  readonly incarnation: number
  /** The members that have run most recently come first. */
  readonly holders: readonly Holder[]
}

/** The longest history with which a journal was made from a checkpoint, while the log's floor was at that sequence. */
interface StoredStart {
  readonly floor: number
  readonly from: number
}

export interface HistoryHoldersDeps extends ClusterDeps {
  /** The member's data directory. */
  readonly path: string
  readonly client: ClusterClient
  readonly metadata: ClusterMetadata
  readonly membership: Membership
  readonly floors: Pick<LogFloors, 'get'>
  /** The shards that are open on this member. */
  shards(): readonly KeptShard[]
  /** Reads, by shard, the position from which an operator has accepted its history as whole. */
  acceptedHistories(): Promise<Readonly<Record<number, number>> | undefined>
}

export class HistoryHolders {
  readonly #deps: HistoryHoldersDeps
  readonly #storeSoon = coalesced(() => this.#store())
  /** The members and this member's journals at the last update, as a text that changes whenever they do. */
  #stored = ''

  constructor(deps: HistoryHoldersDeps) {
    this.#deps = deps
  }

  /**
   * Updates the record if the members or this member's journals have changed. Call it at each change, and regularly.
   */
  review(): void {
    // The next call repeats a failed update. The member reports servers that are down or full elsewhere.
    this.#storeSoon().catch(() => {})
  }

  /**
   * Finds out whether a purge of the shard's log would destroy a history. That is so if no running copy has the
   * history, and the log may still continue a journal that has it.
   */
  async findMissing({ number: shard, journal }: KeptShard): Promise<MissingHistory | undefined> {
    if (journal === undefined || journal.historyFrom === 1) return undefined
    const from = await this.#longestRunning(shard, journal.historyFrom, journal.position)
    const { acceptedHistories, metadata } = this.#deps
    if (from <= ((await acceptedHistories())?.[shard] ?? 1)) return undefined
    const floor = await this.#floorOf(shard)
    const members = this.#holdersIn(await metadata.find<StoredHolders>(KEY))
      .filter(holder => (holder.histories[shard] ?? from) < from && !isOutdated(holder, floor))
      .map(holder => holder.member)
    const isHeld = members.length > 0 || (await this.#mayHaveUnknownHolder(shard, floor, from))
    return isHeld ? { shard, from, members } : undefined
  }

  /** Call it when a journal was made from a checkpoint, whose history begins at the given position. */
  async noteStart(shard: number, from: number): Promise<void> {
    const floor = await this.#floorOf(shard)
    if (floor === undefined || floor.areHoldersRecorded === true) return
    const { sequence } = floor.log
    await this.#deps.metadata.update<StoredStart>(startKey(shard), known =>
      known?.floor === sequence && known.from <= from ? undefined : { floor: sequence, from },
    )
  }

  /**
   * Members recorded nothing before format 13. If the last purge is from that time, any former member
   * may have the history, unless the running copies lacked it already at that purge.
   */
  async #mayHaveUnknownHolder(shard: number, floor: LogFloor | undefined, from: number): Promise<boolean> {
    if (floor === undefined || floor.areHoldersRecorded === true) return false
    if (floor.position < from) return true
    // A checkpoint includes its latest entries. So even a journal that was made after the purge may begin before the
    // floor.
    const start = await this.#deps.metadata.find<StoredStart>(startKey(shard))
    return start?.floor === floor.log.sequence && start.from <= from
  }

  /**
   * Returns the position at which the longest history on a running member begins. A copy counts only if it has caught
   * up with the given position, since a purge could still overtake it otherwise.
   */
  async #longestRunning(shard: number, ownFrom: number, position: number): Promise<number> {
    const { membership, layout } = this.#deps
    const others = membership.members().flatMap(({ id }) => (id === membership.id ? [] : id))
    const copies = copiesIn(await copiesOf(this.#deps, others), shard)
    const caughtUp = copies.filter(
      copy => copy.incarnation === layout.incarnation && copy.position >= position,
    )
    return Math.min(ownFrom, ...caughtUp.map(copy => copy.historyFrom))
  }

  async #store(): Promise<void> {
    const { path, connection, layout, metadata, membership, shards } = this.#deps
    const open = new Map(shards().map(({ number, journal }) => [number, journal?.historyFrom]))
    const onDisk = shardsIn(path)
    const members = membership.members()
    const situation = String([members.map(({ id, since }) => [id, since]), onDisk.map(n => [n, open.get(n)])])
    if (situation === this.#stored) return

    const isRunning = ({ member }: Holder) => members.some(({ id }) => id === member)
    const floors = await this.#floorsFor(
      this.#holdersIn(await metadata.get<StoredHolders>(KEY)).filter(holder => !isRunning(holder)),
    )
    const { state } = await connection.jsm.streams.info(layout.names.journalStream)
    await metadata.update<StoredHolders>(KEY, stored => {
      const known = this.#holdersIn(stored)
      const before = known.find(({ member }) => member === membership.id)
      // A journal that is closed keeps the beginning that was recorded while it was open.
      const histories = onDisk.flatMap(shard => {
        const from = open.get(shard) ?? before?.histories[shard]
        return from === undefined ? [] : [[shard, from]]
      })
      const others = known.filter(holder => holder !== before)
      const holders: Holder[] = [
        { member: membership.id, histories: Object.fromEntries(histories) },
        ...others.filter(isRunning).map(({ member, histories }) => ({ member, histories })),
      ]
      for (const holder of others.filter(holder => !isRunning(holder))) {
        const stopped = { ...holder, stoppedBy: holder.stoppedBy ?? state.last_seq }
        if (isStillNeeded(stopped, holders, floors)) holders.push(stopped)
      }
      return { incarnation: layout.incarnation, holders }
    })
    this.#stored = situation
  }

  #holdersIn(stored: StoredHolders | undefined): readonly Holder[] {
    return stored?.incarnation === this.#deps.layout.incarnation ? stored.holders : []
  }

  /** Reads the floors of the shards of which these members have a journal. */
  async #floorsFor(holders: readonly Holder[]): Promise<Map<number, LogFloor | undefined>> {
    const shards = [...new Set(holders.flatMap(shardsOf))]
    return new Map(await Promise.all(shards.map(async shard => [shard, await this.#floorOf(shard)] as const)))
  }

  async #floorOf(shard: number): Promise<LogFloor | undefined> {
    const floor = await this.#deps.floors.get(shard)
    return floor?.log.incarnation === this.#deps.layout.incarnation ? floor : undefined
  }
}

function startKey(shard: number): string {
  return `history-start.${shard}`
}

function shardsOf(holder: Holder): number[] {
  return Object.keys(holder.histories).map(Number)
}

/** Whether the log was purged beyond the end of the holder's journal, and so no longer continues that journal. */
function isOutdated({ stoppedBy }: Holder, floor: LogFloor | undefined): boolean {
  return stoppedBy !== undefined && floor !== undefined && floor.log.sequence > stoppedBy
}

/**
 * Whether a stopped member has a journal that may yet be needed.
 * @param later the members that have run since
 */
function isStillNeeded(
  stopped: Holder,
  later: readonly Holder[],
  floors: ReadonlyMap<number, LogFloor | undefined>,
): boolean {
  return shardsOf(stopped).some(shard => {
    const from = stopped.histories[shard]!
    const replacements = later.filter(holder => (holder.histories[shard] ?? Number.POSITIVE_INFINITY) <= from)
    return replacements.length < HOLDERS_KEPT && !isOutdated(stopped, floors.get(shard))
  })
}
