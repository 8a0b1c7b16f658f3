/** The parameters that a seed fixes before a cluster run: limits, faults and shard moves. */
import { limits as defaults, type Limits } from '#actors/limits/limits.ts'
import type { Random } from '../random.ts'
import type { AppendFault } from './member-streams.ts'

export interface ClusterPlan {
  readonly limits: Limits
  readonly shards: number
  readonly members: number
  /** Whether one command kills the process that steps it. If so, no other crash is injected. */
  readonly poisonous: boolean
  readonly snapshotEvery: number
  readonly orders: number
  /** The period in which clients first send their orders, in milliseconds from the start. */
  readonly busyMs: number
  readonly deathsMax: number
  readonly appendFaults: Readonly<Partial<Record<AppendFault, number>>>
  /** The probability that a member dies after logging a commit with pending commands that are suspected to be poison. */
  readonly deathWithCare: number
  readonly deathAtTask: number
  readonly deathAtAttempt: number
  /** The probability that a member dies after a commit is in the log and before its local journal has it. */
  readonly deathAtCopy: number
  readonly noRoomAtCopy: number
  /** The number of shard transfers, of members that leave, and of leases that expire while their member is alive. */
  readonly moves: number
  readonly leaves: number
  readonly lapses: number
  /** The time that an owner may take to release a shard in a transfer. */
  readonly handOverMs: number
  /** How long a silent member is considered alive. */
  readonly leaseMs: number
  readonly readAhead: number
  /** Shares of the commands: those that want no reply, and those that fail validation. */
  readonly unheard: number
  readonly broken: number
  /** Whether the members are replaced one by one with new code. */
  readonly deploys: boolean
  /** Whether the log is lost once, and all members start again on their disks. */
  readonly losesLog: boolean
}

export function clusterPlanFor(random: Random): ClusterPlan {
  const poisonous = random.chance(0.1)
  return {
    limits: { ...limitsFor(random, poisonous), poisonAttemptsMax: poisonous ? 3 : 1_000 },
    shards: random.between(2, 4),
    members: random.between(2, 3),
    poisonous,
    snapshotEvery: random.pick([1, 5, 100]),
    orders: random.between(15, 40),
    busyMs: random.pick([50, 500, 5_000]),
    deathsMax: poisonous ? 0 : random.pick([0, 3, 6, 12]),
    appendFaults: { none: random.pick([15, 40, 200]), before: 1, after: 2 },
    deathWithCare: random.pick([0, 0.2, 0.5]),
    deathAtTask: random.pick([0, 0.0005, 0.002]),
    deathAtAttempt: random.pick([0, 0.02, 0.05]),
    deathAtCopy: random.pick([0, 0.02]),
    noRoomAtCopy: random.pick([0, 0.05]),
    moves: random.pick([0, 3, 10]),
    leaves: random.pick([0, 0, 2]),
    lapses: poisonous ? 0 : random.pick([0, 0, 2]),
    handOverMs: random.pick([20, 1_000]),
    leaseMs: random.pick([100, 1_000]),
    readAhead: random.pick([1, 20, 100]),
    unheard: random.pick([0.2, 0.8]),
    broken: random.pick([0, 0.1]),
    deploys: random.chance(0.3),
    losesLog: random.chance(0.25) && !poisonous,
  }
}

function limitsFor(random: Random, poisonous: boolean): Limits {
  return {
    ...defaults,
    commitCommandsMax: poisonous ? random.pick([16, 512]) : random.pick([1, 4, 16, 512]),
    // After a crash, suspected commands are stepped one by one if they are few, otherwise as one batch.
    soloCommandsMax: random.pick([1, 2, 64]),
    activeActorsMax: random.pick([1, 3, 20_000]),
    dueActorsPageMax: random.pick([1, 2, 1_000]),
    activitiesRunningMax: random.pick([1, 3, 1_000]),
    dispatchQueueMax: random.pick([1, 10_000]),
    lossesMax: random.pick([2, defaults.lossesMax]),
    commitMessagesMax: random.pick([1, 3, defaults.commitMessagesMax]),
    journalFullRetryMs: 20,
    stopMsMax: 3_000,
    logRemadeWaitMs: 1_000,
  }
}
