/** The simulated shard table: the owner of each shard, and the member sessions that are alive. */
import type { Owner } from '../scheduler.ts'

export interface Holding {
  owner: Owner | undefined
  epoch: number
  /** Whether the last owner released the shard, and whether all its attempts were detached or had ended by then. */
  isLeft: boolean
  wasStoppedCleanly: boolean
}

export class Table {
  readonly lives = new Set<string>()
  readonly shards: readonly Holding[]

  constructor(shards: number) {
    this.shards = Array.from({ length: shards }, () => ({
      owner: undefined,
      epoch: 0,
      isLeft: true,
      wasStoppedCleanly: true,
    }))
  }

  owns(shard: number, owner: Owner, epoch: number): boolean {
    const holding = this.shards[shard]
    return holding?.owner === owner && holding.epoch === epoch
  }

  claim(shard: number, owner: Owner): { epoch: number; wasKilled: boolean; isInOrder: boolean } {
    const holding = this.shards[shard]!
    const left = { wasKilled: !holding.isLeft, isInOrder: holding.wasStoppedCleanly }
    Object.assign(holding, { owner, epoch: holding.epoch + 1, isLeft: false, wasStoppedCleanly: false })
    return { epoch: holding.epoch, ...left }
  }

  release(shard: number, owner: Owner, isInOrder: boolean, wasKilled = false): void {
    const holding = this.shards[shard]!
    if (holding.owner === owner)
      Object.assign(holding, { owner: undefined, isLeft: !wasKilled, wasStoppedCleanly: isInOrder })
  }
}
