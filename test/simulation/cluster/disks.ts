/**
 * The members' disks, and what the cluster has of each shard when its log is lost: the longest journal, and later a checkpoint of it.
 *
 * Invariant: a fault never takes the last copy of anything, so every check holds as it does without these faults.
 */
import { isLongerJournal, type LostTail, type LostTails } from '#cluster/index.ts'
import type { ShardCopy } from '#runtime/hosts/member/shards/shard-directory.ts'
import type { Random } from '../random.ts'
import { Copy } from './copy.ts'
import type { SharedStreams } from './shared-streams.ts'

interface DisksDeps {
  readonly random: Random
  readonly streams: SharedStreams
  readonly shards: number
  count(what: string): void
}

/** The probability that a member starts again with an empty disk. */
const LOSS = 0.3

export class Disks {
  readonly lostTails = new SimulatedLostTails()
  readonly #deps: DisksDeps
  readonly #bySlot: Map<number, Copy>[] = []
  /** By shard, the slot with the journal that must survive until the shard has a checkpoint. */
  readonly #needed = new Map<number, number>()
  readonly #checkpoints = new Map<number, Copy>()

  constructor(deps: DisksDeps) {
    this.#deps = deps
  }

  /** Called when a member starts, which may be with an empty disk. */
  mount(slot: number): void {
    const known = this.#bySlot[slot]
    const isLost = this.#deps.random.chance(LOSS) && ![...this.#needed.values()].includes(slot)
    if (isLost && known !== undefined) this.#deps.count('a disk was lost')
    this.#bySlot[slot] = isLost ? new Map() : (known ?? new Map())
  }

  crash(slot: number): void {
    for (const copy of this.#bySlot[slot]?.values() ?? []) copy.crash()
  }

  copiesOf(slot: number): ShardCopy[] {
    return [...this.#bySlot[slot]!].map(([shard, { journal }]) => ({
      shard,
      position: journal.position,
      logPosition: journal.logPosition,
    }))
  }

  /**
   * If the log holds nothing that no journal has, syncs one complete journal of each shard and returns true. Other journals may be
   * shorter, or empty.
   */
  secure(): boolean {
    const { streams, shards } = this.#deps
    const slots = Array.from({ length: shards }, (_, shard) =>
      this.#bySlot.findIndex(copies => {
        const journal = copies.get(shard)?.journal
        return (
          journal !== undefined &&
          (journal.position > 0 || journal.logPosition === undefined) &&
          streams.isAllIn(shard, journal)
        )
      }),
    )
    if (slots.includes(-1)) return false
    for (const [shard, slot] of slots.entries()) {
      this.#needed.set(shard, slot)
      this.#bySlot[slot]!.get(shard)!.sync()
    }
    return true
  }

  /** Decides what the members find on their disks after the log was lost. No later crash loses that. */
  settle(): void {
    for (const copy of this.#bySlot.flatMap(copies => [...copies.values()])) {
      copy.loseEmptyCommits()
      copy.sync()
    }
  }

  /** Called for each new owner. The first after a lost log makes a checkpoint. */
  owned(slot: number, shard: number): void {
    if (this.#needed.delete(shard)) this.#checkpoints.set(shard, this.#bySlot[slot]!.get(shard)!.clone())
  }

  /** Replaces a journal that does not match the log, once there is a checkpoint. */
  restore(slot: number, shard: number): void {
    const checkpoint = this.#checkpoints.get(shard)
    if (checkpoint === undefined) return
    this.#deps.count('a journal was restored from a checkpoint')
    this.#bySlot[slot]!.set(shard, checkpoint.clone())
  }

  copyOf(slot: number, shard: number): Copy {
    const copies = this.#bySlot[slot]!
    const copy = copies.get(shard) ?? new Copy(this.#deps.random)
    copies.set(shard, copy)
    return copy
  }
}

class SimulatedLostTails implements Pick<LostTails, 'get' | 'note' | 'forget'> {
  readonly #notes = new Map<number, LostTail>()

  async get(shard: number): Promise<LostTail | undefined> {
    return this.#notes.get(shard)
  }

  async note(shard: number, tail: LostTail): Promise<void> {
    if (isLongerJournal(tail, this.#notes.get(shard) ?? { position: 0 })) this.#notes.set(shard, tail)
  }

  async forget(shard: number): Promise<void> {
    this.#notes.delete(shard)
  }
}
